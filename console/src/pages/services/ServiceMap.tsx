import { useQuery } from '@tanstack/preact-query';
import { useIsCurrent } from '../../api/current';
import { type Edge, servicesQuery } from '../../api/services';
import { compact, sum } from '../../format/numbers';
import { oneLine } from '../../format/text';
import { links } from '../../routing/links';
import { arrangeInColumns, senderOf } from './layout';
import { useServiceState } from './state';

const BOX = { width: 150, height: 46 };
const PITCH = { x: 270, y: 84 };
const MARGIN = 44;
const BEND = 56;
/** A map shrinks to fit until its text would be too small. Then it scrolls. */
const SCALE_MIN = 0.65;

interface Point {
  x: number;
  y: number;
}

export function ServiceMap({ edges }: { edges: Edge[] }) {
  const stateOf = useServiceState();
  const statuses = new Map(
    useQuery(servicesQuery).data?.services.map((service) => [service.type, stateOf(service)]),
  );
  const columns = arrangeInColumns(edges);
  const rows = Math.max(...columns.map((column) => column.length));
  const corners = new Map(
    columns.flatMap((column, x) =>
      column.map((name, y): [string, Point] => [
        name,
        { x: MARGIN + x * PITCH.x, y: MARGIN + (y + (rows - column.length) / 2) * PITCH.y },
      ]),
    ),
  );
  const width = 2 * MARGIN + BOX.width + (columns.length - 1) * PITCH.x;
  const height = 2 * MARGIN + BOX.height + (rows - 1) * PITCH.y;
  const pairs = Map.groupBy(
    edges.filter((edge) => edge.from !== edge.to),
    (edge) => `${edge.from} ${edge.to}`,
  );
  return (
    <div class="map" role="group" aria-label="Map of the services" tabIndex={0}>
      <svg
        viewBox={`0 0 ${width} ${height}`}
        style={{ minWidth: `${width * SCALE_MIN}px`, maxWidth: `${width}px` }}
      >
        <marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
          <path d="M0 0l8 4-8 4z" />
        </marker>
        {[...pairs].map(([key, kinds]) => (
          <Arrow
            key={key}
            from={corners.get(senderOf(kinds[0]!))!}
            to={corners.get(kinds[0]!.to)!}
            edges={kinds}
          />
        ))}
        {[...corners].map(([name, corner]) => (
          <Box key={name} name={name} corner={corner} status={statuses.get(name)} />
        ))}
      </svg>
    </div>
  );
}

/** The table below the map has the same figures, so screen readers skip the arrows. */
function Arrow({ from, to, edges }: { from: Point; to: Point; edges: Edge[] }) {
  const isForward = to.x > from.x;
  // An arrow back runs lower, so that it does not cover the arrow forward.
  const level = BOX.height * (isForward ? 0.5 : 0.85);
  const start = { x: from.x + (isForward ? BOX.width : 0), y: from.y + level };
  const end = { x: to.x + (isForward ? 0 : BOX.width), y: to.y + level };
  const middle = { x: (start.x + end.x) / 2, y: (start.y + end.y) / 2 };
  // An arrow that passes a column bends around its boxes.
  const bend = Math.abs(to.x - from.x) > PITCH.x ? (isForward ? -BEND : BEND) : 0;
  const reach = ((isForward ? 1 : -1) * (PITCH.x - BOX.width)) / 2;
  const errors = sum(edges.map((edge) => edge.errors));
  return (
    <g class={errors > 0 ? 'map-arrow critical' : 'map-arrow'} aria-hidden="true">
      <path
        d={`M${start.x} ${start.y}C${start.x + reach} ${start.y + bend} ${end.x - reach} ${end.y + bend} ${end.x} ${end.y}`}
        marker-end="url(#arrow)"
      />
      <text x={middle.x} y={middle.y + 0.75 * bend + (isForward ? -6 : 14)}>
        {compact(sum(edges.map((edge) => edge.count)))}
        {errors > 0 && `, ${compact(errors)} failed`}
      </text>
    </g>
  );
}

function Box({ name, corner, status }: { name: string; corner: Point; status?: string }) {
  const ok = useIsCurrent() ? 'good' : 'neutral';
  const tone = { ok, behind: 'warning', degraded: 'warning', down: 'critical' }[status ?? ''] ?? 'neutral';
  const box = (
    <g class={`map-box ${tone}`} transform={`translate(${corner.x} ${corner.y})`}>
      <rect {...BOX} rx={8} />
      <text x={12} y={status ? 20 : 28}>
        {oneLine(name, 17)}
      </text>
      <text x={12} y={36} class="map-status">
        {status}
      </text>
    </g>
  );
  return status ? <a href={links.service(name)}>{box}</a> : box;
}
