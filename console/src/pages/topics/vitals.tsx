import { useQuery } from '@tanstack/preact-query';
import { type Cluster, partitionsQuery } from '../../api/cluster';
import { useIsCurrent } from '../../api/current';
import { historyQuery } from '../../api/history';
import { isRetryable } from '../../api/problem';
import { POLL_MS } from '../../api/queries';
import { topicQuery } from '../../api/topics';
import { bytes, counted, duration, UNKNOWN } from '../../format/numbers';
import { localLimits, SETTINGS_FRESH_MS, useTiering } from './tiering';

/** Long enough for one finished step. An older rate is not shown as the present one. */
const RATE_PERIOD_MS = 180_000;

/** The state of the worst partition of each topic. The partitions are read only if some have a problem. */
export function useHealth(cluster: Cluster | undefined): (topic: string) => string {
  const isWell = cluster?.partitions.leaderless === 0 && cluster.partitions.under_replicated === 0;
  const { data } = useQuery({ ...partitionsQuery({}), enabled: !!cluster && !isWell });
  const known = new Set(cluster?.topics.map((topic) => topic.name));
  const byTopic = Map.groupBy(data?.partitions ?? [], (partition) => partition.topic);
  return (topic) => {
    if (isWell && known.has(topic)) return 'healthy';
    const partitions = byTopic.get(topic);
    if (isWell || !partitions) return 'unknown';
    if (partitions.some((partition) => partition.leader == null)) return 'leaderless';
    return partitions.some((partition) => partition.under_replicated) ? 'under-replicated' : 'healthy';
  };
}

/** Records per second in the newest step of the history. */
export function useRate(): (topic: string) => number | null {
  const { data } = useQuery(historyQuery({ metric: 'topic_records_per_second' }, RATE_PERIOD_MS));
  if (!useIsCurrent()) return () => null;
  const rates = new Map(data?.series.map(({ name, values }) => [name, values.at(-1) ?? null]));
  // The history leaves out a series that was always zero.
  const absent = data?.times_ms.length && !data.truncated ? 0 : null;
  return (topic) => (rates.has(topic) ? (rates.get(topic) ?? null) : absent);
}

/** The list of topics has no settings, so each row that is shown reads its own. A request that has failed is repeated. */
function useListedTopic(topic: string) {
  return useQuery({
    ...topicQuery(topic),
    staleTime: SETTINGS_FRESH_MS,
    refetchInterval: ({ state }) => (state.error && isRetryable(state.error) ? POLL_MS.cluster : false),
  });
}

export function Policy({ topic }: { topic: string }) {
  const { data, isPending } = useListedTopic(topic);
  if (isPending) return <span class="muted">loading…</span>;
  if (!data) return <>{UNKNOWN}</>;
  const { config } = data;
  const policy = config.cleanup_policy ?? 'delete';
  if (!policy.includes('delete')) return <>compact</>;
  const [ms, size] = [Number(config.retention_ms), Number(config.retention_bytes)];
  const limits = [ms > 0 && duration(ms), size > 0 && bytes(size)].filter(Boolean).join(' or ');
  const local = localLimits(config);
  return (
    <>
      {policy.includes('compact') && 'compact, '}
      {limits ? `keep ${limits}` : 'keep all'}
      {local && <div class="muted">{local} on disk</div>}
    </>
  );
}

export function Size({ topic, storedBytes }: { topic: string; storedBytes: number | null | undefined }) {
  const { archivedOnly } = useTiering(useListedTopic(topic).data);
  return (
    <>
      {bytes(storedBytes)}
      {archivedOnly > 0 && (
        <div class="muted" title={`${counted(archivedOnly, 'record')} only in the archive`}>
          + archive
        </div>
      )}
    </>
  );
}
