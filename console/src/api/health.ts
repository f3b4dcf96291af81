import { useQuery } from '@tanstack/preact-query';
import { BASE } from '../routing/base';
import { POLL_MS } from './queries';

/** It needs neither a sign-in nor a majority, and a node that is unhealthy answers with the same body. */
async function readClusterName({ signal }: { signal: AbortSignal }): Promise<string> {
  const response = await fetch(`${BASE}/health`, { signal, cache: 'no-store' });
  const { cluster } = await response.json();
  if (typeof cluster !== 'string') throw new Error('the node does not name its cluster');
  return cluster;
}

/** It is read again and again, because a forwarded port can lead to another cluster later. */
export function useClusterName(): string | undefined {
  return useQuery({ queryKey: ['/health'], queryFn: readClusterName, refetchInterval: POLL_MS.list }).data;
}
