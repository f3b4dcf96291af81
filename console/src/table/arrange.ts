import { createTable, getCoreRowModel, getFilteredRowModel, getSortedRowModel } from '@tanstack/table-core';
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
export function arrange<Row>(rows: Row[], columns: Column<Row>[], filter: string, order: Order): Row[] {
  const sorting = columns.some((column) => columnId(column) === order.id) ? [order] : [];
  if (!filter && sorting.length === 0) return rows;

  const table = createTable<Row>({
    data: rows,
    columns: columns.map((column) => ({
      id: columnId(column),
      accessorFn: (row: Row) => column.value?.(row) ?? undefined,
      sortingFn: column.layout === 'number' ? 'basic' : 'alphanumeric',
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
  table.setOptions((options) => ({
    ...options,
    state: { ...table.initialState, sorting, globalFilter: filter },
  }));
  return table.getRowModel().rows.map((row) => row.original);
}
