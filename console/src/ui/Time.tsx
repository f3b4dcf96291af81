import { UNKNOWN } from '../format/numbers';
import { age, localZone, localTime, utcTime, withoutMilliseconds } from '../format/times';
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
    <span class="time" onPointerEnter={(event) => (event.currentTarget.title = tooltip(ms))}>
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
        {localZone()}, {age(at)}
      </span>
      {localTime(at) !== utcTime(at) && (
        <div>
          {utcTime(at)} <span class="muted">UTC</span>
        </div>
      )}
    </>
  );
}

/** It is written when the pointer arrives, so that its age is never old. */
function tooltip(ms: number): string {
  return `${localTime(ms)} local time\n${utcTime(ms)} UTC\n${age(ms)}`;
}
