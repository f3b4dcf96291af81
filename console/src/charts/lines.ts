import { type History, OTHER_SERIES } from '../api/history';
import { largest, sum } from '../format/numbers';

export interface Line {
  name: string;
  values: (number | null)[];
}

/** The number of colours that can be told apart. */
export const LINES_MAX = 5;

/** The series with the highest peaks. */
export function highest(lines: Line[], count = LINES_MAX): Line[] {
  const peaks = lines
    .filter((line) => line.name !== OTHER_SERIES)
    .map((line) => ({ line, peak: largest(line.values) ?? 0 }));
  return peaks
    .filter(({ peak }) => peak > 0)
    .sort((a, b) => b.peak - a.peak)
    .slice(0, count)
    .map(({ line }) => line);
}

export function total(history: History, lines: Line[], name: string): Line {
  const values = history.times_ms.map((_, step) => {
    const known = lines.map((line) => line.values[step]).filter((value) => value != null);
    return known.length === 0 && lines.length > 0 ? null : sum(known);
  });
  return { name, values };
}
