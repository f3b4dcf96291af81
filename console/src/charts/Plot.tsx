import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import { localTime, utcTime } from '../format/times';
import { isDark, zone } from '../shell/preferences';
import { useStore } from '../store';
import type { Line } from './lines';
import { type Unit, UNITS } from './units';

const HEIGHT = 168;
const TIME_STEPS_MS = UNITS.seconds.steps.filter((step) => step >= 1).map((step) => step * 1_000);

/** Each has a contrast of 3:1 or more in both themes. */
export const COLOURS = ['#3b7fe8', '#d9730d', '#1a9c76', '#b45fd6', '#d9537a'];
/** Lines also differ without colour. */
export const DASHES = [[], [7, 3], [2, 3], [9, 3, 2, 3], [4, 4]];

interface Props {
  label: string;
  timesMs: number[];
  lines: Line[];
  unit: Unit;
  /** Reports the step under the pointer. */
  onCursor: (step: number | null) => void;
}

export function Plot(props: Props) {
  const { label, timesMs, lines } = props;
  const container = useRef<HTMLDivElement>(null);
  const dark = useStore(isDark);
  const selectedZone = useStore(zone);

  // The library loads the data of time zones when it starts, which would delay the first page.
  const [Chart, setChart] = useState<typeof uPlot>();
  useEffect(() => void import('uplot').then((library) => setChart(() => library.default)), []);

  useLayoutEffect(() => {
    if (!Chart) return;
    const element = container.current!;
    const plot = new Chart(options(element, props), [timesMs, ...lines.map((line) => line.values)], element);
    const observer = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [Chart, timesMs, lines, dark, selectedZone]);

  return <div ref={container} class="plot" role="img" aria-label={label} />;
}

function options(element: HTMLElement, { lines, unit, onCursor }: Props): uPlot.Options {
  const { format, steps } = UNITS[unit];
  // A canvas cannot use the variables of the style sheet, so the colours are taken from its container.
  const { color, borderColor, fontFamily } = getComputedStyle(element);
  const axis = { stroke: color, font: `11px ${fontFamily}`, ticks: { show: false } };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    ms: 1,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: 80,
        incrs: TIME_STEPS_MS,
        grid: { show: false },
        values: (_plot, ticks, _axis, _space, stepMs) => ticks.map((ms) => clockTime(ms, stepMs)),
      },
      {
        ...axis,
        size: 58,
        space: 28,
        incrs: steps,
        grid: { stroke: borderColor, width: 1 },
        values: (_plot, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...lines.map((line, index) => ({
        stroke: COLOURS[index],
        dash: DASHES[index],
        width: 1.75,
        fill: index === 0 ? `${COLOURS[index]}1c` : undefined,
        points: { show: line.values.length < 3 },
      })),
    ],
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? null)] },
  };
}

function clockTime(ms: number, stepMs: number): string {
  const time = zone.get() === 'utc' ? utcTime(ms) : localTime(ms);
  return time.slice(11, stepMs < 60_000 ? 19 : 16);
}
