import type { QueryParameters } from '../api/call';
import { address } from '../routing/location';
import { useStore } from '../store';

const FIELDS = ['from', 'partition', 'offset', 'time', 'key', 'text', 'filter'] as const;

/** Which records to show. Each field is a parameter of the address, and is empty by default. */
export type Selection = Record<(typeof FIELDS)[number], string>;

export function useSelection(): Selection {
  const { searchParams } = useStore(address);
  return Object.fromEntries(FIELDS.map((field) => [field, searchParams.get(field) ?? ''])) as Selection;
}

export function searchParameters({
  from,
  partition,
  offset,
  time,
  key,
  text,
  filter,
}: Selection): QueryParameters {
  const readsForward = ['oldest', 'offset', 'time'].includes(from);
  return {
    order: readsForward ? 'oldest' : 'newest',
    partition,
    offset: from === 'offset' ? offset : null,
    time: from === 'time' ? time : null,
    key,
    text,
    filter,
  };
}

export const isFiltered = ({ key, text, filter }: Selection) => Boolean(key || text || filter);
