import { clusterNow } from '../api/clock';
import { duration } from './numbers';

export const localZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Formats like `2026-01-31 12:00:00.000`. Producers choose timestamps, so a time can be outside of all calendars. */
export function utcTime(ms: number): string {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? `${ms} ms` : date.toISOString().replace('T', ' ').slice(0, -1);
}

export function localTime(ms: number): string {
  return utcTime(ms - (new Date(ms).getTimezoneOffset() || 0) * 60_000);
}

export const withoutMilliseconds = (time: string) => time.replace(/\.\d{3}$/, '');

export function age(ms: number): string {
  const elapsed = Math.round((clusterNow() - ms) / 1_000) * 1_000;
  if (Math.abs(elapsed) < 5_000) return 'just now';
  return elapsed > 0 ? `${duration(elapsed)} ago` : `in ${duration(-elapsed)}`;
}
