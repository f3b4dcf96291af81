/** Stands for a value that the cluster does not know. */
export const UNKNOWN = '–';

type Amount = number | null | undefined;

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const rounded = new Intl.NumberFormat('en', {
  maximumSignificantDigits: 3,
  roundingPriority: 'lessPrecision',
  maximumFractionDigits: 2,
});
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/** Each unit with its length, and the duration from which it is used. */
const TIME_UNITS = [
  { unit: 'd', ms: 86_400_000, fromMs: 172_800_000 },
  { unit: 'h', ms: 3_600_000, fromMs: 3_600_000 },
  { unit: 'min', ms: 60_000, fromMs: 60_000 },
  { unit: 's', ms: 1_000, fromMs: 1_000 },
];

export const count = (amount: Amount) => (amount == null ? UNKNOWN : whole.format(amount));

export const compact = (amount: Amount) =>
  amount == null ? UNKNOWN : (amount < 1_000 ? rounded : short).format(amount);

export const perSecond = (amount: Amount) => (amount == null ? UNKNOWN : `${compact(amount)}/s`);

export const counted = (amount: number, noun: string) => `${count(amount)} ${noun}${amount === 1 ? '' : 's'}`;

export function bytes(size: Amount): string {
  if (size == null) return UNKNOWN;
  const power = size < 1 ? 0 : Math.min(Math.floor(Math.log2(size) / 10), BYTE_UNITS.length - 1);
  return `${rounded.format(size / 1024 ** power)} ${BYTE_UNITS[power]}`;
}

export function duration(ms: Amount): string {
  if (ms == null) return UNKNOWN;
  if (ms === 0) return '0 s';
  const largest = TIME_UNITS.find(({ fromMs }) => ms >= fromMs);
  if (!largest) return `${whole.format(ms)} ms`;
  const amount = ms / largest.ms;
  return `${amount < 10 ? Number(amount.toFixed(1)) : whole.format(amount)} ${largest.unit}`;
}

export const seconds = (amount: Amount) => duration(amount == null ? null : amount * 1_000);

export const sum = (amounts: Amount[]) => amounts.reduce<number>((total, amount) => total + (amount ?? 0), 0);

/** Like `sum`, but amounts that are all unknown do not add up to 0. */
export const knownSum = (amounts: Amount[]) =>
  amounts.length > 0 && amounts.every((amount) => amount == null) ? null : sum(amounts);

/** Returns null if no amount is known. */
export function largest(amounts: Amount[]): number | null {
  return amounts.reduce<number | null>(
    (max, amount) => (amount == null ? max : Math.max(max ?? amount, amount)),
    null,
  );
}
