import { bytes, compact, perSecond, seconds } from '../format/numbers';

const decimalSteps = (fromExponent: number) =>
  Array.from({ length: 16 }, (_, index) =>
    [1, 2, 5].map((digit) => digit * 10 ** (fromExponent + index)),
  ).flat();

const DAY_SECONDS = 86_400;

/** How the values of a chart are written, and the distances between grid lines that give round labels. */
export const UNITS = {
  count: { format: compact, steps: decimalSteps(0) },
  rate: { format: perSecond, steps: decimalSteps(-2) },
  bytes: { format: bytes, steps: Array.from({ length: 50 }, (_, exponent) => 2 ** exponent) },
  seconds: {
    format: seconds,
    steps: [
      0.001,
      0.01,
      0.1,
      0.5,
      1,
      2,
      5,
      10,
      30,
      60,
      120,
      300,
      600,
      1_800,
      3_600,
      7_200,
      21_600,
      ...decimalSteps(0).map((days) => days * DAY_SECONDS),
    ],
  },
};

export type Unit = keyof typeof UNITS;
