import { useQuery } from '@tanstack/preact-query';
import { diagnosisQuery } from '../../api/connectors';
import { sentence } from '../../format/text';
import { Command } from '../../ui/Command';
import { Loaded } from '../../ui/Loaded';
import { type Tone, TONE_ICONS } from '../../ui/Notice';
import { Section } from '../../ui/Section';

const LEVELS = ['error', 'warning', 'ok'];
const TONES: Record<string, Tone> = { error: 'critical', warning: 'warning', ok: 'good' };

export function Diagnosis({ name }: { name: string }) {
  const query = useQuery(diagnosisQuery(name));
  const again = (
    <button type="button" class="button" aria-disabled={query.isFetching} onClick={() => query.refetch()}>
      Check again
    </button>
  );
  return (
    <Section title="Checks of the database" actions={again}>
      <Loaded query={query}>
        {({ findings }) => (
          <ul class="findings">
            {findings
              .toSorted((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level))
              .map(({ level, message, sql }) => {
                const tone = TONES[level] ?? 'neutral';
                const Icon = TONE_ICONS[tone];
                return (
                  <li key={message} class={tone}>
                    <Icon role="img" aria-label={level} />
                    <div>
                      {sentence(message)}
                      {sql && <Command text={sql} />}
                    </div>
                  </li>
                );
              })}
          </ul>
        )}
      </Loaded>
    </Section>
  );
}
