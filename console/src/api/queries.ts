import { QueryClient, queryOptions } from '@tanstack/preact-query';
import { type Call, get } from './call';
import { outage } from './majority';
import { hasCode, isRetryable } from './problem';
import { send } from './send';

/** How often a visible page asks again. A hidden page sends no requests. */
export const POLL_MS = { detail: 5_000, cluster: 10_000, list: 30_000, history: 60_000 };

const PAGE_SIZE = 1_000;

export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      staleTime: 2_000,
      // During an outage, a second attempt would only delay the explanation.
      retry: (failures, error) => failures < 1 && isRetryable(error) && !outage.get(),
      // A browser that is "offline" can still reach a node on its own machine or network.
      networkMode: 'always',
    },
  },
});

export function polled<Result>(call: Call<Result>, intervalMs: number | false) {
  return queryOptions({
    queryKey: [call.url, call.body],
    queryFn: ({ signal }) => send(call, signal),
    refetchInterval: ({ state }) => (hasCode(state.error, 'PERMISSION_DENIED') ? false : intervalMs),
  });
}

/** Reads all pages of a list. */
export function polledList<Page extends { next?: string | null }, Item>(
  path: string,
  itemsOf: (page: Page) => Item[],
  intervalMs: number,
) {
  return queryOptions({
    queryKey: [path],
    queryFn: async ({ signal }) => {
      const items: Item[] = [];
      let after: Page['next'];
      do {
        const page = await send(get<Page>(path, { limit: PAGE_SIZE, after }), signal);
        items.push(...itemsOf(page));
        after = page.next;
      } while (after);
      return items;
    },
    refetchInterval: intervalMs,
  });
}
