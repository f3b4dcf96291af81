import type { ComponentChildren } from 'preact';
import { oneLine } from '../format/text';
import { StateBadge } from '../ui/Badge';
import { Time } from '../ui/Time';

export interface Column<Row> {
  title: string;
  /** The value for sorting and filtering. A column without it holds buttons or links. */
  value?: (row: Row) => string | number | null | undefined;
  /** Shows the title although the column has no `value`. */
  showsTitle?: boolean;
  /** By default the value as text. */
  cell?: (row: Row) => ComponentChildren;
  /** `wide` takes the remaining width and cuts longer content. `actions` stays in view when the table scrolls. */
  layout?: 'number' | 'wide' | 'wrap' | 'actions';
  /** Hidden on narrow screens. */
  secondary?: boolean;
}

export function numberColumn<Row>(
  title: string,
  value: (row: Row) => number | null | undefined,
  format: (value: number | null | undefined) => string,
): Column<Row> {
  return { title, value, cell: (row) => format(value(row)), layout: 'number' };
}

export function linkColumn<Row>(
  title: string,
  name: (row: Row) => string,
  href: (name: string) => string,
): Column<Row> {
  return {
    title,
    value: name,
    cell: (row) => <a href={href(name(row))}>{oneLine(name(row), 255)}</a>,
    layout: 'wrap',
  };
}

export function stateColumn<Row>(state: (row: Row) => string): Column<Row> {
  return { title: 'State', value: state, cell: (row) => <StateBadge state={state(row)} /> };
}

export function timeColumn<Row>(
  title: string,
  at: (row: Row) => number | string | null | undefined,
): Column<Row> {
  return { title, value: at, cell: (row) => <Time at={at(row)} /> };
}

export function actionsColumn<Row>(buttons: (row: Row) => ComponentChildren): Column<Row> {
  return { title: 'Actions', cell: (row) => <div class="buttons">{buttons(row)}</div>, layout: 'actions' };
}

export function secondary<Row>(column: Column<Row>): Column<Row> {
  return { ...column, secondary: true };
}

/** The name of a column in addresses. */
export function columnId(column: { title: string }): string {
  return column.title.toLowerCase().replaceAll(' ', '-');
}
