const TIME = { ms: 1, s: 1_000, min: 60_000, h: 3_600_000, d: 86_400_000 };
const SIZE = { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 };

/** The units in which a setting can be typed, each with its factor. */
export function unitsOf(key: string): Record<string, number> | undefined {
  return /[._]ms$/.test(key) ? TIME : /[._]bytes$/.test(key) ? SIZE : undefined;
}

/** Turns `7 d` into milliseconds and `64 MiB` into bytes. Other text stays, for the node to judge. */
export function withoutUnit(key: string, text: string): string {
  const [, amount, unit = ''] = /^(\d+(?:\.\d+)?) *([A-Za-z]+)$/.exec(text) ?? [];
  const factor = unitsOf(key)?.[unit];
  return typeof factor === 'number' ? String(Math.round(Number(amount) * factor)) : text;
}
