import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Call } from '../api/call';
import type { TopicRecord } from '../api/records';
import { Store, useStore } from '../store';
import { Tail } from './tail';

export const TAIL_RECORDS_MAX = 100;
const RENDER_INTERVAL_MS = 250;
/** The same limit as that of a search. */
const VALUE_CHARACTERS_MAX = 16_384;

const isVisible = new Store(!document.hidden);
document.addEventListener('visibilitychange', () => isVisible.set(!document.hidden));

/** The newest records of a tail. While it is paused or its tab is hidden, it has no connection. */
export function useTail(call: Call, matches: (record: TopicRecord) => boolean) {
  const [records, setRecords] = useState<TopicRecord[]>([]);
  const [connection, setConnection] = useState<'connecting' | 'connected' | 'reconnecting'>('connecting');
  const [hasSkipped, setSkipped] = useState(false);
  const [isPaused, setPaused] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  const isActive = useStore(isVisible) && !isPaused;

  const arrived = useMemo<TopicRecord[]>(() => [], []);
  const [tail] = useState(
    () =>
      new Tail(call, {
        onRecord: (record) => matches(record) && arrived.push(withShortJson(shortened(record))),
        onConnection: setConnection,
        onSkip: () => setSkipped(true),
      }),
  );

  function render(): void {
    const newest = arrived.splice(0).reverse();
    if (newest.length > 0) setRecords((older) => [...newest, ...older].slice(0, TAIL_RECORDS_MAX));
  }

  useEffect(() => {
    if (!isActive) return;
    const cancel = new AbortController();
    const timer = setInterval(render, RENDER_INTERVAL_MS);
    setError(null);
    tail.run(cancel.signal).catch(setError);
    return () => {
      cancel.abort();
      clearInterval(timer);
    };
  }, [isActive]);

  return { records, connection, hasSkipped, error, isPaused, setPaused };
}

function withShortJson(record: TopicRecord): TopicRecord {
  const json = record.value_decoded?.json ?? '';
  if (json.length <= VALUE_CHARACTERS_MAX) return record;
  const start = structuredClone(json.slice(0, VALUE_CHARACTERS_MAX));
  return { ...record, value_decoded: { ...record.value_decoded, json: start }, truncated: true };
}

function shortened(record: TopicRecord): TopicRecord {
  const field = record.value == null ? 'value_base64' : 'value';
  const value = record[field] ?? '';
  if (value.length <= VALUE_CHARACTERS_MAX) return record;
  // A slice keeps the whole string in memory, but a clone does not.
  return { ...record, [field]: structuredClone(value.slice(0, VALUE_CHARACTERS_MAX)), truncated: true };
}
