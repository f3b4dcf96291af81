import { useQuery } from '@tanstack/preact-query';
import { callerQuery } from '../api/access';
import { clusterQuery } from '../api/cluster';
import { settingsQuery } from '../api/settings';
import { oneLine } from '../format/text';
import { isProblem } from '../pages/overview/Findings';
import { useMuting } from '../pages/overview/muting';
import { links } from '../routing/links';
import { signOut } from '../session/signIn';
import { token } from '../session/token';
import { useStore } from '../store';
import { Badge } from '../ui/Badge';
import { Choice } from '../ui/Choice';
import { theme, zone } from './preferences';
import { type Section, SECTIONS } from './sections';

interface Props {
  current: Section | undefined;
  /** Matters only on narrow screens. Wide ones always show the sidebar. */
  isOpen: boolean;
  onNavigate: () => void;
  onHelp: () => void;
}

export function Sidebar({ current, isOpen, onNavigate, onHelp }: Props) {
  const settings = useQuery(settingsQuery).data;
  return (
    <div class={isOpen ? 'sidebar-body open' : 'sidebar-body'}>
      <nav aria-label="Sections">
        {SECTIONS.map((section) => (
          <a
            key={section.href}
            href={section.href}
            aria-current={section === current ? 'page' : undefined}
            onClick={onNavigate}
          >
            <section.icon /> {section.title} {section.href === links.overview && <ProblemCount />}
          </a>
        ))}
      </nav>
      <div class="sidebar-foot">
        {settings?.authentication && <Caller />}
        <Choice
          label="Theme"
          options={[
            ['system', 'Auto'],
            ['light', 'Light'],
            ['dark', 'Dark'],
          ]}
          value={useStore(theme)}
          onChange={(value) => theme.set(value)}
        />
        <Choice
          label="Time zone"
          options={[
            ['local', 'Local time'],
            ['utc', 'UTC'],
          ]}
          value={useStore(zone)}
          onChange={(value) => zone.set(value)}
        />
        <div class="row spread">
          <button type="button" class="link" onClick={onHelp}>
            Shortcuts
          </button>
          <span class="muted">{settings && `Version ${settings.version}`}</span>
        </div>
      </div>
    </div>
  );
}

function ProblemCount() {
  const isAllowed = useQuery(callerQuery).data?.allowed === true;
  const { isMuted } = useMuting();
  const findings = useQuery({ ...clusterQuery, enabled: isAllowed }).data?.findings ?? [];
  const problems = findings.filter((finding) => isProblem(finding) && !isMuted(finding));
  if (problems.length === 0) return null;
  return (
    <Badge tone={problems[0]?.severity === 'critical' ? 'critical' : 'warning'}>
      {problems.length}
      <span class="visually-hidden"> problems</span>
    </Badge>
  );
}

function Caller() {
  const principal = useQuery(callerQuery).data?.principal ?? '';
  return (
    <div class="row spread">
      <strong class="clipped" title={principal}>
        {oneLine(principal)}
      </strong>
      <button type="button" class="link" onClick={signOut}>
        {useStore(token) ? 'Sign out' : 'Sign in'}
      </button>
    </div>
  );
}
