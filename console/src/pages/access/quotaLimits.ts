import { bytes, count } from '../../format/numbers';

export interface Limit {
  key: string;
  title: string;
  isSize?: boolean;
}

export const LIMITS: Limit[] = [
  { key: 'write_bytes_per_second', title: 'Written per second', isSize: true },
  { key: 'read_bytes_per_second', title: 'Read per second', isSize: true },
  { key: 'requests_per_second', title: 'Requests per second' },
  { key: 'connections', title: 'Connections' },
  { key: 'partitions', title: 'Partitions' },
  { key: 'stored_bytes', title: 'Stored', isSize: true },
];

const UNITS = ['', 'KiB', 'MiB', 'GiB', 'TiB'];

export const limitOf = (key: string): Limit =>
  LIMITS.find((limit) => limit.key === key) ?? { key, title: key };

export const amount = (limit: Limit, value: number | null | undefined) =>
  (limit.isSize ? bytes : count)(value);

/** An empty field is no limit. */
export function parseLimit(limit: Limit, text: string): number | null {
  if (text === '') return null;
  const [, digits, unit = ''] = /^(\d+) ?(\w*)$/.exec(text) ?? [];
  const power = (limit.isSize ? UNITS : ['']).indexOf(unit);
  const value = Number(digits) * 1024 ** power;
  if (power >= 0 && Number.isSafeInteger(value) && value > 0) return value;
  const example = limit.isSize ? ', such as 1000 or 10MiB' : '';
  throw new Error(`${limit.title}: enter a whole number from 1${example}, or nothing for no limit`);
}
