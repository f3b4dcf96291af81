import type { ComponentChildren } from 'preact';
import { useIsCurrent } from '../api/current';
import type { Tone } from './Notice';

const STATES: Record<Exclude<Tone, 'neutral'>, string[]> = {
  good: [
    'up',
    'ok',
    'live',
    'healthy',
    'delivering',
    'delivered',
    'streaming',
    'consuming',
    'equal',
    'repaired',
  ],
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
    'no-workers',
    'leases-expire',
  ],
  critical: [
    'down',
    'unhealthy',
    'failing',
    'breaker-open',
    'stopped',
    'stalled',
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
  const isDoubtful = !useIsCurrent() && tone === 'good';
  return <Badge tone={!tone || isDoubtful ? 'neutral' : tone}>{state.replaceAll('-', ' ')}</Badge>;
}

/** The outcome of an attempt without an HTTP status, as in a queue. Only a failure has a detail. */
export function OutcomeBadge({ detail }: { detail: string | null | undefined }) {
  return detail ? <Badge tone="critical">failed</Badge> : <Badge tone="good">accepted</Badge>;
}

/** The response of an endpoint. */
export function StatusBadge({ status }: { status: number | null | undefined }) {
  const isSuccess = status != null && status >= 200 && status < 300;
  return <Badge tone={isSuccess ? 'good' : 'critical'}>{status ?? 'no response'}</Badge>;
}
