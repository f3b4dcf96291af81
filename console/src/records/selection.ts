import type { QueryParameters } from '../api/call';
import type { TopicRecord } from '../api/records';
import { unescapeJson } from '../format/json';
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

/**
 * Applies the key and the text to a record of a tail. The nodes filter only searches. A record that cannot be decoded is
 * shown, because it may match.
 */
export function matches({ key, text }: Selection, record: TopicRecord): boolean {
  const { key_decoded: decodedKey, value_decoded: decodedValue } = record;
  const parts = [
    decodedKey?.json ?? record.key,
    decodedValue?.json ?? record.value,
    ...record.headers.map((header) => header.value),
  ];
  const hasText = (part?: string | null) =>
    part != null && (part.includes(text) || unescapeJson(part).includes(text));
  const hasKey = record.key === key || decodedKey?.json === key || decodedKey?.json === JSON.stringify(key);
  const mayHaveKey = !key || hasKey || decodedKey?.error != null;
  const mayHaveText = !text || parts.some(hasText) || (decodedKey?.error ?? decodedValue?.error) != null;
  return mayHaveKey && mayHaveText;
}
