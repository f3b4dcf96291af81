import { useInfiniteQuery } from '@tanstack/preact-query';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { QueryParameters } from '../api/call';
import { searchRecords } from '../api/records';
import { send } from '../api/send';
import { sum } from '../format/numbers';

const BATCH_RECORDS = 50;
/** More rows make the page slow. A narrower search reaches the others. */
export const SHOWN_RECORDS_MAX = 1_000;

/** Each component that mounts searches anew. It never gets the results of an earlier one. */
let runs = 0;

export type Search = ReturnType<typeof useSearch>;

/** Searches a topic. One request works for a limited time, so requests follow each other until there are enough hits. */
export function useSearch(topic: string, parameters: QueryParameters) {
  const call = searchRecords(topic, parameters);
  const [run] = useState(() => ++runs);
  const [wanted, setWanted] = useState(BATCH_RECORDS);

  const query = useInfiniteQuery({
    queryKey: [call.url, run],
    queryFn: ({ pageParam: next, signal }) => {
      const start = next ? { next, offset: null, time: null } : {};
      return send(searchRecords(topic, { ...parameters, ...start, limit: BATCH_RECORDS }), signal);
    },
    initialPageParam: null as string | null,
    getNextPageParam: (page) => page.next,
    // A search can read a whole topic, so only the user repeats it.
    staleTime: 'static',
    gcTime: 0,
  });

  const pages = query.data?.pages;
  const records = useMemo(() => pages?.flatMap((page) => page.records) ?? [], [pages]);
  const needsMore = query.hasNextPage && records.length < wanted && !query.error;
  useEffect(() => {
    if (needsMore) void query.fetchNextPage({ cancelRefetch: false });
  }, [needsMore, pages]);

  return {
    call,
    records,
    error: query.error,
    scanned: sum(pages?.map((page) => page.scanned) ?? []),
    remaining: pages?.at(-1)?.remaining ?? null,
    undecided: {
      count: sum(pages?.map((page) => page.undecided?.count ?? 0) ?? []),
      records: pages?.flatMap((page) => page.undecided?.records ?? []) ?? [],
    },
    isRunning: query.isPending || needsMore,
    hasMore: query.hasNextPage,
    stop: () => setWanted(0),
    more() {
      setWanted(records.length + BATCH_RECORDS);
      if (query.error) void query.fetchNextPage();
    },
  };
}
