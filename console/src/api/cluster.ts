import { useQuery } from '@tanstack/preact-query';
import { type Bodies, get } from './call';
import { hasCode } from './problem';
import { POLL_MS, polled } from './queries';

export type Cluster = Bodies['ClusterBody'];
export type Finding = Cluster['findings'][number];
export type ClusterNode = Cluster['nodes'][number];
export type GroupLag = Cluster['lags'][number];
export type Partition = Bodies['PartitionsBody']['partitions'][number];

// The nodes keep this answer for 5 seconds, so asking on each change of page would gain nothing.
export const clusterQuery = { ...polled(get<Cluster>('/v1/cluster'), POLL_MS.cluster), staleTime: 5_000 };

const visibleQuery = {
  ...polled(get<Cluster>('/v1/cluster', { visible_only: true }), POLL_MS.cluster),
  staleTime: 5_000,
};

/** Sizes, lags and findings of what the user may describe, even without a rule for the cluster. */
export function useVisibleCluster() {
  const whole = useQuery(clusterQuery);
  const isDenied = hasCode(whole.error, 'PERMISSION_DENIED');
  const visible = useQuery({ ...visibleQuery, enabled: isDenied });
  return isDenied ? visible : whole;
}

export function partitionsQuery(selection: { topic?: string; node?: string }) {
  const intervalMs = selection.topic ? POLL_MS.cluster : POLL_MS.list;
  return polled(get<Bodies['PartitionsBody']>('/v1/cluster/partitions', selection), intervalMs);
}
