import { count, knownSum, largest } from '../../format/numbers';
import { BEHIND_MS } from '../workState';

/** `lags` is undefined while it is not known. Only a group that is known to keep up is green. */
export function groupState(
  members: number,
  lags?: { records?: number | null; lag_ms?: number | null }[],
): string {
  if (members === 0) return 'no-members';
  if ((largest(lags?.map((lag) => lag.lag_ms) ?? []) ?? 0) >= BEHIND_MS) return 'behind';
  return lags?.some((lag) => lag.records != null) ? 'consuming' : 'lag-unknown';
}

/** A partition without a leader has no known lag. The sum of the others is then only a lower bound. */
export function totalLag(lags: (number | null | undefined)[]): string {
  const total = knownSum(lags);
  const isPartial = total !== null && lags.some((lag) => lag == null);
  return `${isPartial ? '≥ ' : ''}${count(total)}`;
}
