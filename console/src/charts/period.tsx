import { redirect, useParameter, withParameters } from '../routing/location';
import { Choice } from '../ui/Choice';

const PERIODS_MS = new Map([
  ['15m', 900_000],
  ['1h', 3_600_000],
  ['6h', 21_600_000],
  ['24h', 86_400_000],
]);
const DEFAULT_PERIOD = '1h';

function usePeriod(): string {
  const period = useParameter('period');
  return PERIODS_MS.has(period) ? period : DEFAULT_PERIOD;
}

/** How far all charts of the page go back. */
export function usePeriodMs(): number {
  return PERIODS_MS.get(usePeriod())!;
}

export function PeriodChoice() {
  return (
    <Choice
      label="Period"
      options={[...PERIODS_MS.keys()].map((period) => [period, period])}
      value={usePeriod()}
      onChange={(period) => redirect(withParameters({ period }))}
    />
  );
}
