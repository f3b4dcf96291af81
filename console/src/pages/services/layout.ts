import type { Edge } from '../../api/services';

/** Stands for all senders that are not services. No service can have this name. */
export const OUTSIDE = 'other clients';

export const senderOf = (edge: Edge) => edge.from ?? OUTSIDE;

/** Arranges the services in columns, so that each is to the right of its senders unless they form a cycle. */
export function arrangeInColumns(edges: Edge[]): string[][] {
  const senders = Map.groupBy(edges, (edge) => edge.to);
  const depths = new Map<string, number>();
  const visiting = new Set<string>();

  function depthOf(name: string): number {
    if (visiting.has(name)) return -1;
    if (!depths.has(name)) {
      visiting.add(name);
      depths.set(name, Math.max(-1, ...(senders.get(name) ?? []).map((edge) => depthOf(senderOf(edge)))) + 1);
      visiting.delete(name);
    }
    return depths.get(name)!;
  }

  const names = [...new Set(edges.flatMap((edge) => [senderOf(edge), edge.to]))].sort();
  const columns = [...Map.groupBy(names, depthOf)].sort(([a], [b]) => a - b);
  return columns.map(([, column]) => column);
}
