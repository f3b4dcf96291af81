import { useQuery } from '@tanstack/preact-query';
import { archiveQuery, topicArchiveQuery } from '../../api/archive';
import type { Topic } from '../../api/topics';
import { bytes, duration, sum } from '../../format/numbers';

/** For what changes only through an administrator. */
export const SETTINGS_FRESH_MS = 300_000;

/** The age or size above which records leave the disks, such as `1 h or 2 GiB`. It is empty without tiering. */
export function localLimits(config: Topic['config']): string {
  const ms = Number(config.local_retention_ms);
  const size = Number(config.local_retention_bytes);
  return [ms >= 0 && duration(ms), size >= 0 && bytes(size)].filter(Boolean).join(' or ');
}

/** Whether a topic is tiered, and the number of its records that are only in the archive, or 0 if it is not known. */
export function useTiering(topic: Topic | undefined): { isTiered: boolean; archivedOnly: number } {
  const isTiered = topic !== undefined && localLimits(topic.config) !== '';
  const once = { refetchInterval: false, staleTime: SETTINGS_FRESH_MS, retryOnMount: false } as const;
  const archive = useQuery({ ...archiveQuery, ...once });
  // Records stay in the archive after tiering is turned off. Without `describe cluster`, only the topic's own request tells.
  const mayHaveArchive = archive.isError || (archive.data !== undefined && archive.data.state !== 'off');
  const { data } = useQuery({
    ...topicArchiveQuery(topic?.name ?? ''),
    ...(isTiered ? {} : once),
    enabled: topic !== undefined && (isTiered || mayHaveArchive),
  });
  const offsets = data?.partitions.map((one) => Math.max(0, one.local_start_offset - one.start_offset));
  return { isTiered, archivedOnly: sum(offsets ?? []) };
}
