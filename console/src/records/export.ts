import type { TopicRecord } from '../api/records';
import { visible } from '../format/text';

const CSV_COLUMNS = [
  'partition',
  'offset',
  'time',
  'key',
  'key_base64',
  'value',
  'value_base64',
  'headers',
  'truncated',
] as const;

/** They are added if a record has them. */
const DECODED_COLUMNS = ['key_decoded', 'value_decoded'] as const;

/** Spreadsheets run a cell that begins with one of these characters as a formula, also if it is quoted. */
const FORMULA = /^\s*[=+\-@＝＋－＠]|^[\t\n]/;

/** One record a line, as the API returns it. The escapes of `visible` are valid JSON, so nothing is lost. */
export function asJsonLines(records: TopicRecord[]): string {
  return records.map((record) => `${visible(JSON.stringify(record))}\n`).join('');
}

export function asCsv(records: TopicRecord[]): string {
  const decoded = DECODED_COLUMNS.filter((column) => records.some((record) => record[column]));
  const rows = records.map((record) =>
    [...CSV_COLUMNS.map((column) => record[column]), ...decoded.map((column) => record[column]?.json)].map(
      csvCell,
    ),
  );
  return [[...CSV_COLUMNS, ...decoded], ...rows].map((cells) => `${cells.join(',')}\r\n`).join('');
}

export function download(fileName: string, content: BlobPart): void {
  const link = document.createElement('a');
  // With this type, the browser never shows the content as a page of the console's origin.
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  link.download = fileName;
  link.click();
  URL.revokeObjectURL(link.href);
}

function csvCell(value: unknown): string {
  if (value == null) return '';
  const text = visible(typeof value === 'string' ? value : JSON.stringify(value));
  return `"${FORMULA.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`;
}
