import { keepPreviousData, useQuery } from '@tanstack/preact-query';
import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { clockOffsetMs } from '../api/clock';
import { type History, historyQuery, type HistorySelection } from '../api/history';
import { duration, largest } from '../format/numbers';
import { oneLine, unescaped } from '../format/text';
import { Loaded } from '../ui/Loaded';
import { Section } from '../ui/Section';
import { Time } from '../ui/Time';
import { highest, type Line, total, withGaps } from './lines';
import { PeriodChoice, usePeriodMs } from './period';
import { COLOURS, DASHES, Plot } from './Plot';
import { type Unit, UNITS } from './units';

/** The trend of a smaller lag is noise. */
const FORECAST_LAG_MIN = 100;

interface Props extends HistorySelection {
  title: string;
  unit: Unit;
  /** Selects the lines. By default they are the series with the highest peaks. */
  select?: (history: History) => Line[];
}

/** Charts side by side, with one period for all. */
export function Charts({ children }: { children: ComponentChildren }) {
  return (
    <Section title="History" actions={<PeriodChoice />}>
      <div class="charts">{children}</div>
    </Section>
  );
}

export function HistoryChart(props: Props) {
  const query = useQuery({ ...historyQuery(props, usePeriodMs()), placeholderData: keepPreviousData });
  return (
    <figure class="chart">
      <figcaption>{props.title}</figcaption>
      <Loaded query={query}>
        {(history) =>
          history.times_ms.length < 2 ? (
            <p class="chart-empty">No history yet. The cluster records one value a minute.</p>
          ) : (
            <PlotWithLegend {...props} history={history} readAtMs={query.dataUpdatedAt} />
          )
        }
      </Loaded>
    </figure>
  );
}

function PlotWithLegend({
  title,
  name,
  unit,
  select,
  history,
  readAtMs,
}: Props & { history: History; readAtMs: number }) {
  const { format } = UNITS[unit];
  const [cursor, setCursor] = useState<number | null>(null);
  const { timesMs, lines } = useMemo(() => {
    const selected = select ? select(history) : highest(history.series);
    // The history leaves out a series that was always zero.
    const shown = selected.length > 0 ? selected : [total(history, [], name ?? 'All')];
    return withGaps(history.times_ms, shown, readAtMs + clockOffsetMs.get());
  }, [history, readAtMs]);

  const step = cursor ?? timesMs.length - 1;
  const peak = format(largest(lines.flatMap((line) => line.values)));
  return (
    <>
      <span class="chart-time">
        <Time at={timesMs[step]} />
      </span>
      <Plot
        label={`${title}, at most ${peak}`}
        timesMs={timesMs}
        lines={lines}
        unit={unit}
        onCursor={setCursor}
      />
      <ul class="legend">
        {lines.map((line, index) => {
          const caughtUpInMs = history.series.find((series) => series.name === line.name)?.caught_up_in_ms;
          return (
            <li key={line.name}>
              <svg viewBox="0 0 16 16" aria-hidden="true">
                <path
                  d="M0 8h16"
                  stroke={COLOURS[index]}
                  stroke-width="2.5"
                  stroke-dasharray={DASHES[index]?.join(' ')}
                />
              </svg>
              {oneLine(line.name.replace(/^[^/]+(?=\/)/, unescaped), 48)}{' '}
              <strong>{format(line.values[step] ?? null)}</strong>
              {!!caughtUpInMs && (line.values.at(-1) ?? 0) >= FORECAST_LAG_MIN && (
                <span>, caught up in {duration(caughtUpInMs)}</span>
              )}
            </li>
          );
        })}
      </ul>
    </>
  );
}
