import { useState } from 'preact/hooks';
import { type Finding, useVisibleCluster } from '../../api/cluster';
import { count } from '../../format/numbers';
import { oneLine, sentence } from '../../format/text';
import { links } from '../../routing/links';
import { Command } from '../../ui/Command';
import { Notice, type Tone, TONE_ICONS } from '../../ui/Notice';

const SHOWN_AT_FIRST = 6;
const PARTITION_CODES = ['leaderless', 'under-replicated'];

export const isProblem = (finding: Finding) => finding.severity !== 'note';

/** What is wrong with the cluster, worst first, or else that nothing is. */
export function Findings({ findings }: { findings: Finding[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const hidden = showsAll ? 0 : findings.length - SHOWN_AT_FIRST;
  return (
    <section class="stack" aria-label="Problems">
      {!findings.some(isProblem) && (
        <Notice tone="good">
          <strong>All is well.</strong> No node, partition, group, subscription, connector or service has a
          problem.
        </Notice>
      )}
      {findings.length > 0 && (
        <ul class="findings">
          {(showsAll ? findings : findings.slice(0, SHOWN_AT_FIRST)).map((finding) => (
            <FindingItem key={findingKey(finding)} finding={finding} link={linkOf(finding)} />
          ))}
        </ul>
      )}
      {hidden > 0 && (
        <p>
          <button type="button" class="button" onClick={() => setShowsAll(true)}>
            Show {count(hidden)} more
          </button>
        </p>
      )}
    </section>
  );
}

/** The findings about one thing, for its own page. */
export function FindingsAbout({ kind, name }: { kind: string; name: string }) {
  const findings = useVisibleCluster().data?.findings.filter(
    ({ subject }) => subject?.kind === kind && subject.name === name,
  );
  if (!findings?.length) return null;
  return (
    <ul class="findings">
      {findings.map((finding) => (
        <FindingItem key={findingKey(finding)} finding={finding} />
      ))}
    </ul>
  );
}

function FindingItem({ finding, link }: { finding: Finding; link?: { title: string; href: string } }) {
  const tone: Tone =
    finding.severity === 'critical' ? 'critical' : isProblem(finding) ? 'warning' : 'neutral';
  const Icon = TONE_ICONS[tone];
  const commands = finding.remedies.filter((remedy) => remedy.command);
  return (
    <li class={tone}>
      <Icon role="img" aria-label={finding.severity} />
      <div>
        <strong>{sentence(finding.problem)}</strong>
        <p class="muted">{finding.remedies.map((remedy) => sentence(remedy.advice)).join(' ')}</p>
        {commands.length > 0 && (
          <details>
            <summary>Commands</summary>
            {commands.map((remedy) => (
              <Command text={remedy.command} />
            ))}
          </details>
        )}
      </div>
      {link && (
        <a class="button" href={link.href}>
          {link.title}
        </a>
      )}
    </li>
  );
}

/** The figures in a problem change with each update. They must not close its open commands. */
function findingKey({ code, subject, problem }: Finding): string {
  return `${code} ${subject?.name} ${problem.replace(/\d+/g, '')}`;
}

function linkOf({ code, subject }: Finding) {
  if (PARTITION_CODES.includes(code))
    return { title: 'Open partitions', href: `${links.nodes}?show=unhealthy` };
  if (!subject) return undefined;
  const kind = subject.kind as
    'node' | 'topic' | 'group' | 'subscription' | 'connector' | 'service' | 'transaction';
  if (code === 'dead-letters') {
    const hasTab = kind === 'subscription' || kind === 'service';
    return {
      title: 'Open dead letters',
      href: links[kind](subject.name, hasTab ? 'dead-letters' : undefined),
    };
  }
  return { title: `Open ${kind} ${oneLine(subject.name, 24)}`, href: links[kind](subject.name) };
}
