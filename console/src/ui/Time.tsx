import { UNKNOWN } from '../format/numbers';
import { age, LOCAL_ZONE, localTime, utcTime, withoutMilliseconds } from '../format/times';
import { zone } from '../shell/preferences';
import { useStore } from '../store';

interface Props {
  /** Milliseconds since 1970, or RFC 3339. */
  at: number | string | null | undefined;
  precision?: 'seconds' | 'milliseconds';
}

/** A time in the zone that the reader has selected. Its tooltip has both zones and the age. */
export function Time({ at, precision = 'seconds' }: Props) {
  const isUtc = useStore(zone) === 'utc';
  if (at == null) return <>{UNKNOWN}</>;
  const ms = typeof at === 'string' ? Date.parse(at) : at;
  const text = isUtc ? utcTime(ms) : localTime(ms);
  return (
    <span class="time" title={`${localTime(ms)} ${LOCAL_ZONE}\n${utcTime(ms)} UTC\n${age(ms)}`}>
      {precision === 'seconds' ? withoutMilliseconds(text) : text}
      {isUtc && 'Z'}
    </span>
  );
}

export function TimeInBothZones({ at }: { at: number }) {
  return (
    <>
      {localTime(at)}{' '}
      <span class="muted">
        {LOCAL_ZONE}, {age(at)}
      </span>
      {localTime(at) !== utcTime(at) && (
        <div>
          {utcTime(at)} <span class="muted">UTC</span>
        </div>
      )}
    </>
  );
}
