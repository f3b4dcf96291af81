import type { TopicRecord } from '../api/records';
import { oneLine } from '../format/text';

/** A key, a value or the value of a header. The API sends it as base64 if it is not valid UTF-8. */
export type Payload = { text: string } | { base64: string };

const PREVIEW_BYTES = 24;

export const keyOf = (record: Pick<TopicRecord, 'key' | 'key_base64'>) =>
  payload(record.key, record.key_base64);

export const valueOf = (holder: Pick<TopicRecord, 'value' | 'value_base64'>) =>
  payload(holder.value, holder.value_base64);

export function headerOf(record: TopicRecord, name: string): string | undefined {
  return record.headers.findLast((header) => header.key === name)?.value ?? undefined;
}

export function bytesOf(payload: Payload): Uint8Array<ArrayBuffer> {
  if ('text' in payload) return new TextEncoder().encode(payload.text);
  const binary = atob(payload.base64);
  const bytes = new Uint8Array(binary.length);
  for (let index = 0; index < binary.length; index++) bytes[index] = binary.charCodeAt(index);
  return bytes;
}

/** The beginning of a payload on one line. */
export function preview(payload: Payload): string {
  if ('text' in payload) return oneLine(payload.text);
  const start = payload.base64.slice(0, (PREVIEW_BYTES / 3) * 4);
  return hex(bytesOf({ base64: start })) + (start === payload.base64 ? '' : ' …');
}

/** Formats like `hexdump -C`. */
export function hexDump(bytes: Uint8Array): string {
  const lines = [];
  for (let start = 0; start < bytes.length; start += 16) {
    const row = bytes.subarray(start, start + 16);
    const letters = String.fromCharCode(...row).replace(/[^ -~]/g, '.');
    lines.push(`${start.toString(16).padStart(8, '0')}  ${hex(row).padEnd(47)}  ${letters}`);
  }
  return lines.join('\n');
}

function hex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
}

function payload(text: string | null | undefined, base64: string | null | undefined): Payload | null {
  if (text != null) return { text };
  return base64 == null ? null : { base64 };
}
