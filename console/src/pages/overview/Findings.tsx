import { useState } from 'preact/hooks';
import { type Finding, useVisibleCluster } from '../../api/cluster';
import { useIsCurrent } from '../../api/current';
import { count, counted } from '../../format/numbers';
import { oneLine, sentence } from '../../format/text';
import { links } from '../../routing/links';
import { Command } from '../../ui/Command';
import { Notice, type Tone, TONE_ICONS } from '../../ui/Notice';
import { findingTitle } from './findingTitles';
import { useMuting } from './muting';

const SHOWN_AT_FIRST = 3;
/** More kinds of findings would push the figures off the screen. Critical ones are always shown. */
const KINDS_SHOWN = 4;
const PARTITION_CODES = ['leaderless', 'under-replicated'];

export const isProblem = (finding: Finding) => finding.severity !== 'note';

/** What is wrong with the cluster, worst first, or else that nothing is. */
export function Findings({ findings }: { findings: Finding[] }) {
  const { isMuted } = useMuting();
  const muted = findings.filter(isMuted);
  const active = findings.filter((finding) => !isMuted(finding));
  const laterCodes = [...new Set(active.map(({ code }) => code))].slice(KINDS_SHOWN);
  const isFolded = ({ code, severity }: Finding) => severity !== 'critical' && laterCodes.includes(code);
  const folded = active.filter(isFolded);
  const isCurrent = useIsCurrent();
  return (
    <section class="stack" aria-label="Problems">
      {isCurrent && !findings.some(isProblem) && (
        <Notice tone="good">
          <strong>All is well.</strong> No node, partition, group, subscription, connector or service has a
          problem.
        </Notice>
      )}
      <FindingList findings={active.filter((finding) => !isFolded(finding))} hasLinks />
      {folded.length > 0 && (
        <details>
          <summary>
            {counted(folded.length, 'more finding')}:{' '}
            {[...new Set(folded.map(({ code }) => findingTitle(code)))].join(', ')}
          </summary>
          <FindingList findings={folded} hasLinks />
        </details>
      )}
      {muted.length > 0 && (
        <details>
          <summary>{counted(muted.length, 'muted finding')}</summary>
          <FindingList findings={muted} hasLinks />
        </details>
      )}
    </section>
  );
}

/** The findings about one thing, for its own page. It also shows those that are muted. */
export function FindingsAbout({ kind, name }: { kind: string; name: string }) {
  const findings = useVisibleCluster().data?.findings.filter(
    ({ subject }) => subject?.kind === kind && subject.name === name,
  );
  return <FindingList findings={findings ?? []} />;
}

interface ListProps {
  findings: Finding[];
  hasLinks?: boolean;
}

function FindingList({ findings, hasLinks }: ListProps) {
  if (findings.length === 0) return null;
  const groups = Map.groupBy(findings, ({ code, severity }) => `${code} ${severity}`);
  return (
    <ul class="findings">
      {[...groups].map(([key, group]) => (
        <FindingGroup key={key} findings={group} hasLinks={hasLinks} />
      ))}
    </ul>
  );
}

/** Findings with the same code and severity. */
function FindingGroup({ findings, hasLinks }: ListProps) {
  const [showsAll, setShowsAll] = useState(false);
  const { isMuted, setMuted } = useMuting();
  const first = findings[0]!;
  const tone: Tone = first.severity === 'critical' ? 'critical' : isProblem(first) ? 'warning' : 'neutral';
  const Icon = TONE_ICONS[tone];
  const shown = showsAll ? findings : findings.slice(0, SHOWN_AT_FIRST);
  return (
    <li class={tone}>
      <Icon role="img" aria-label={first.severity} />
      <div>
        <div class="row spread">
          <strong>
            {findingTitle(first.code)}
            {findings.length > 1 && ` (${count(findings.length)})`}
          </strong>
          <button type="button" class="button small" onClick={() => setMuted(findings, !isMuted(first))}>
            {isMuted(first) ? 'Unmute' : 'Mute for a day'}
          </button>
        </div>
        {shown.map((finding) => (
          <FindingItem
            key={findingKey(finding)}
            finding={finding}
            link={hasLinks ? linkOf(finding) : undefined}
          />
        ))}
        {shown.length < findings.length && (
          <button type="button" class="button small" onClick={() => setShowsAll(true)}>
            Show {count(findings.length - shown.length)} more
          </button>
        )}
      </div>
    </li>
  );
}

function FindingItem({ finding, link }: { finding: Finding; link?: { title: string; href: string } }) {
  return (
    <div class="finding">
      <details>
        <summary>{sentence(finding.problem)}</summary>
        {finding.remedies.map((remedy) => (
          <>
            <p class="muted">{sentence(remedy.advice)}</p>
            {remedy.command && <Command text={remedy.command} />}
          </>
        ))}
      </details>
      {link && <a href={link.href}>{link.title}</a>}
    </div>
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
  const kind = code.startsWith('queue-')
    ? 'queue'
    : (subject.kind as 'node' | 'topic' | 'group' | 'subscription' | 'connector' | 'service' | 'transaction');
  if (code === 'dead-letters') {
    const hasTab = kind === 'subscription' || kind === 'service';
    return {
      title: 'Open dead letters',
      href: links[kind](subject.name, hasTab ? 'dead-letters' : undefined),
    };
  }
  return { title: `Open ${kind} ${oneLine(subject.name, 24)}`, href: links[kind](subject.name) };
}
