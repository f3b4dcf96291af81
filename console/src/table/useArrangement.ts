import { createTable, getCoreRowModel, getFilteredRowModel, getSortedRowModel } from '@tanstack/table-core';
import { useMemo } from 'preact/hooks';
import { type Column, columnId } from './column';

export interface Order {
  id: string;
  desc: boolean;
}

/** Parses `name` or `-name`. */
export const parseOrder = (text: string): Order => ({
  id: text.replace(/^-/, ''),
  desc: text.startsWith('-'),
});

export const orderText = ({ id, desc }: Order) => (desc ? `-${id}` : id);

/** Returns the rows that contain `filter`, in the given order. Unknown values are last in both directions. */
export function useArrangement<Row>(
  rows: Row[],
  columns: Column<Row>[],
  filter: string,
  order: Order,
): Row[] {
  // The table keeps its work on the rows, so typing a filter stays fast with 10,000 of them.
  const table = useMemo(() => newTable(rows, columns), [rows, columns]);
  const sorting = useMemo(
    () => (columns.some((column) => columnId(column) === order.id) ? [order] : []),
    [columns, order.id, order.desc],
  );
  if (!filter && sorting.length === 0) return rows;

  table.setOptions((options) => ({
    ...options,
    state: { ...table.initialState, sorting, globalFilter: filter },
  }));
  return table.getRowModel().rows.map((row) => row.original);
}

function newTable<Row>(rows: Row[], columns: Column<Row>[]) {
  const names = new Intl.Collator('en', { numeric: true });
  return createTable<Row>({
    data: rows,
    columns: columns.map((column) => ({
      id: columnId(column),
      accessorFn: (row: Row) => column.value?.(row) ?? undefined,
      sortingFn:
        column.layout === 'number' ? 'basic' : (a, b, id) => names.compare(a.getValue(id), b.getValue(id)),
      sortUndefined: 'last',
      enableGlobalFilter: column.layout !== 'number',
    })),
    state: {},
    onStateChange: () => {},
    renderFallbackValue: null,
    globalFilterFn: 'includesString',
    getColumnCanGlobalFilter: () => true,
    getCoreRowModel: getCoreRowModel(),
    getFilteredRowModel: getFilteredRowModel(),
    getSortedRowModel: getSortedRowModel(),
  });
}
