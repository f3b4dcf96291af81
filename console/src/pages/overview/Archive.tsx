import { useQuery } from '@tanstack/preact-query';
import { archiveQuery } from '../../api/archive';
import { bytes, count, duration } from '../../format/numbers';
import { sentence, visible } from '../../format/text';
import { Loaded } from '../../ui/Loaded';
import { Notice, type Tone } from '../../ui/Notice';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { Time } from '../../ui/Time';

const TONES: Record<string, Tone> = {
  behind: 'critical',
  incomplete: 'warning',
  retired: 'critical',
  gone: 'warning',
  'not-ready': 'warning',
};

/** Shows nothing until the cluster is known to have an archive. */
export function Archive() {
  const query = useQuery(archiveQuery);
  if (!query.data || query.data.state === 'off') return null;
  return (
    <Section title="Archive" actions={<code>{visible(query.data.url ?? '')}</code>}>
      <Loaded query={query}>
        {(archive) => (
          <>
            <Stats>
              {archive.role && <Stat label="Role" value={archive.role} tone={TONES[archive.role]} />}
              <Stat
                label="State"
                value={archive.state}
                tone={TONES[archive.state]}
                note={
                  archive.node != null &&
                  `${archive.role === 'standby' ? 'read' : 'written'} by node ${archive.node}`
                }
              />
              <Stat
                label="Age of the recovery point"
                value={duration(archive.last_point_age_ms)}
                note={archive.last_point_at_ms != null && <Time at={archive.last_point_at_ms} />}
              />
              <Stat label="Archived" value={bytes(archive.archived_bytes)} note="before compression" />
              <Stat label="Waiting" value={bytes(archive.waiting_bytes)} note="not archived yet" />
              <Stat
                label="Requests"
                value={count(archive.requests)}
                note={`${count(archive.errors)} failed`}
              />
              {archive.standbys.map((standby) => (
                <Stat
                  key={standby.id}
                  label="Standby"
                  value={standby.state}
                  tone={TONES[standby.state]}
                  note={standby.state === 'gone' && `no report for ${duration(standby.silent_ms)}`}
                />
              ))}
            </Stats>
            {[...archive.problems, ...archive.warnings].map((problem) => (
              <Notice key={problem} tone="warning">
                {sentence(problem)}
              </Notice>
            ))}
          </>
        )}
      </Loaded>
    </Section>
  );
}
