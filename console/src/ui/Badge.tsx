import type { ComponentChildren } from 'preact';
import { outage } from '../api/majority';
import { useStore } from '../store';
import type { Tone } from './Notice';

const STATES: Record<Exclude<Tone, 'neutral'>, string[]> = {
  good: ['up', 'ok', 'healthy', 'delivering', 'delivered', 'streaming', 'consuming', 'equal', 'repaired'],
  warning: [
    'paused',
    'behind',
    'incomplete',
    'degraded',
    'draining',
    'unassigned',
    'waiting-for-retry',
    'under-replicated',
    'no-members',
  ],
  critical: [
    'down',
    'unhealthy',
    'failing',
    'breaker-open',
    'stopped',
    'dead-lettered',
    'leaderless',
    'different',
    'failed',
  ],
};

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** The state of a node, partition, group, subscription, connector or service. */
export function StateBadge({ state }: { state: string }) {
  const tone = (['good', 'warning', 'critical'] as const).find((tone) => STATES[tone].includes(state));
  // Without a majority, a good state is only what was true before the outage.
  const isDoubtful = useStore(outage) !== null && tone === 'good';
  return <Badge tone={!tone || isDoubtful ? 'neutral' : tone}>{state.replaceAll('-', ' ')}</Badge>;
}

/** The response of an endpoint. */
export function StatusBadge({ status }: { status: number | null | undefined }) {
  const isSuccess = status != null && status >= 200 && status < 300;
  return <Badge tone={isSuccess ? 'good' : 'critical'}>{status ?? 'no response'}</Badge>;
}
