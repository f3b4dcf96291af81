import { ArrowDown, ArrowUp, ChevronLeft, ChevronRight } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { count } from '../format/numbers';
import { redirect, useParameter, withParameters } from '../routing/location';
import { Empty } from '../ui/Empty';

import { type Column, columnId } from './column';
import { Grid, type GridProps } from './Grid';
import { type Order, orderText, parseOrder, useArrangement } from './useArrangement';

const PAGE_ROWS = 50;
/** A shorter table is read faster than a filter is typed. */
const FILTER_ROWS_MIN = 10;

interface Props<Row> extends GridProps<Row> {
  /** Tells the parameters of several tables on one page apart. */
  id?: string;
  /** A column as in `name`, or `-name` for descending order. */
  defaultSort?: string;
  /** Shown in place of a table without rows. */
  empty: ComponentChildren;
  tools?: ComponentChildren;
}

/** A table whose filter, order and page are parameters of the address. */
export function Table<Row>({ id, defaultSort = '', empty, tools, ...grid }: Props<Row>) {
  const named = (parameter: string) => (id ? `${id}.${parameter}` : parameter);
  const filter = useParameter(named('q'));
  const order = parseOrder(useParameter(named('sort')) || defaultSort);
  const rows = useArrangement(grid.rows, grid.columns, filter, order);
  const pages = Math.ceil(rows.length / PAGE_ROWS);
  const page = Math.max(1, Math.min(parseInt(useParameter(named('page'))) || 1, pages));
  const set = (parameter: string, value: string | number) =>
    redirect(withParameters({ [named('page')]: null, [named(parameter)]: value }));

  const hasFilter = filter !== '' || tools != null || grid.rows.length >= FILTER_ROWS_MIN;
  return (
    <div class="table">
      {hasFilter && (
        <div class="row">
          <input
            type="search"
            aria-label={`Filter ${grid.label.toLowerCase()}`}
            placeholder="Filter"
            value={filter}
            onInput={(event) => set('q', event.currentTarget.value)}
          />
          {tools}
        </div>
      )}
      {grid.rows.length === 0 ? (
        empty
      ) : rows.length === 0 ? (
        <Empty title="No matches">Change or clear the filter.</Empty>
      ) : (
        <Grid
          {...grid}
          rows={rows.slice((page - 1) * PAGE_ROWS, page * PAGE_ROWS)}
          heading={(column) => sortHeading(column, order, (next) => set('sort', orderText(next)))}
        />
      )}
      {pages > 1 && <Pager page={page} rows={rows.length} onChange={(next) => set('page', next)} />}
    </div>
  );
}

function sortHeading<Row>(column: Column<Row>, order: Order, onSort: (order: Order) => void) {
  if (!column.value)
    return { content: <span class={column.showsTitle ? '' : 'visually-hidden'}>{column.title}</span> };
  const id = columnId(column);
  const isSorted = id === order.id;
  const desc = isSorted ? !order.desc : column.layout === 'number';
  return {
    sort: isSorted ? (order.desc ? ('descending' as const) : ('ascending' as const)) : undefined,
    content: (
      <button type="button" onClick={() => onSort({ id, desc })}>
        {column.title}
        {isSorted && (order.desc ? <ArrowDown /> : <ArrowUp />)}
      </button>
    ),
  };
}

function Pager({ page, rows, onChange }: { page: number; rows: number; onChange: (page: number) => void }) {
  const last = Math.min(page * PAGE_ROWS, rows);
  return (
    <div class="row end">
      <span class="muted" role="status">
        {count((page - 1) * PAGE_ROWS + 1)}–{count(last)} of {count(rows)}
      </span>
      <button
        type="button"
        class="icon-button"
        aria-label="Previous page"
        disabled={page === 1}
        onClick={() => onChange(page - 1)}
      >
        <ChevronLeft />
      </button>
      <button
        type="button"
        class="icon-button"
        aria-label="Next page"
        disabled={last === rows}
        onClick={() => onChange(page + 1)}
      >
        <ChevronRight />
      </button>
    </div>
  );
}
