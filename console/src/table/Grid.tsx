import type { ComponentChildren } from 'preact';
import { UNKNOWN } from '../format/numbers';
import { oneLine } from '../format/text';
import type { Column } from './column';

/** A longer name can break, so that it does not push other columns out of view. */
const SHORT_CHARACTERS_MAX = 20;

export interface GridProps<Row> {
  label: string;
  rows: Row[];
  columns: Column<Row>[];
  rowKey: (row: Row) => string | number;
}

interface Props<Row> extends GridProps<Row> {
  heading?: (column: Column<Row>) => { content: ComponentChildren; sort?: 'ascending' | 'descending' };
}

/** Shows all rows in the given order. `Table` adds sorting, a filter and pages. */
export function Grid<Row>({ label, rows, columns, rowKey, heading }: Props<Row>) {
  const classOf = (column: Column<Row>) => `${column.layout ?? ''} ${column.secondary ? 'secondary' : ''}`;
  return (
    // The table scrolls sideways on narrow screens, so the keyboard must be able to reach it.
    <div class="grid" role="group" aria-label={label} tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => {
              const { content, sort } = heading?.(column) ?? { content: column.title };
              return (
                <th key={column.title} scope="col" class={classOf(column)} aria-sort={sort}>
                  {content}
                </th>
              );
            })}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={rowKey(row)} onClick={followRowLink}>
              {columns.map((column) => (
                <td key={column.title} class={`${classOf(column)} ${isShort(column, row) ? 'short' : ''}`}>
                  {column.cell ? column.cell(row) : oneLine(String(column.value?.(row) ?? UNKNOWN))}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function isShort<Row>({ layout, value }: Column<Row>, row: Row): boolean {
  return layout === 'wrap' && value !== undefined && String(value(row) ?? '').length <= SHORT_CHARACTERS_MAX;
}

/** A click anywhere in a row follows its link with the class `row-link`, unless the user is selecting text. */
function followRowLink({ target, currentTarget }: MouseEvent): void {
  if ((target as Element).closest('a, button') || !getSelection()?.isCollapsed) return;
  (currentTarget as Element).querySelector<HTMLElement>('.row-link')?.click();
}
