import { useState } from 'preact/hooks';
import { clusterNow } from '../api/clock';
import { localZone, localTime, utcTime, withoutMilliseconds } from '../format/times';
import { zone } from '../shell/preferences';
import { useStore } from '../store';
import { Field } from './Field';

const HOUR_MS = 3_600_000;

/** A time in the zone that the reader has selected. By default it is one hour ago. */
export function TimeField({ name, initial }: { name: string; initial?: string }) {
  const isUtc = useStore(zone) === 'utc';
  const [ms] = useState(() => Date.parse(initial ?? '') || clusterNow() - HOUR_MS);
  const text = withoutMilliseconds(isUtc ? utcTime(ms) : localTime(ms)).replace(' ', 'T');
  return (
    <Field
      label={`Time (${isUtc ? 'UTC' : localZone()})`}
      name={name}
      type="datetime-local"
      initial={text}
      required
    />
  );
}
