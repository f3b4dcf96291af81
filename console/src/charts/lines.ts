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

/** Adds a step without values wherever steps are missing, also before `nowMs`, so that no line crosses an outage. */
export function withGaps(times: number[], lines: Line[], nowMs: number) {
  const distances = times
    .slice(1)
    .map((time, step) => time - times[step]!)
    .sort((a, b) => a - b);
  const stepMs = distances[Math.floor((distances.length - 1) / 2)] ?? Infinity;
  const points = times.flatMap((time, step) => {
    const isBeforeGap = (times[step + 1] ?? time) - time > 1.75 * stepMs;
    return [{ time, step }, ...(isBeforeGap ? [{ time: time + stepMs, step: -1 }] : [])];
  });
  // The newest step is stored only after it has ended.
  if (nowMs - (times.at(-1) ?? nowMs) > 3 * stepMs) points.push({ time: nowMs, step: -1 });
  return {
    timesMs: points.map(({ time }) => time),
    lines: lines.map(({ name, values }) => ({
      name,
      values: points.map(({ step }) => values[step] ?? null),
    })),
  };
}
