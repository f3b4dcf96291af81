import type { TopicRecord } from '../api/records';
import { unescapeJson } from '../format/json';
import { oneLine } from '../format/text';

/** A key, a value or the value of a header. The API sends it as base64 if it is not valid UTF-8. */
export type Payload = { text: string } | { base64: string };

/** Control characters, except for tabs, line ends and the colour codes of terminals. */
const CONTROL = /[\0-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f\x7f]|\x1b(?!\[)/;
/** Only the beginning counts, so a value that a search has cut looks like the whole one. */
const CHARACTERS_EXAMINED = 1_024;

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

export function base64Of(payload: Payload): string {
  if ('base64' in payload) return payload.base64;
  return btoa(Array.from(bytesOf(payload), (byte) => String.fromCharCode(byte)).join(''));
}

/** Returns null for binary data, even if it is valid UTF-8. */
export function textOf(payload: Payload): string | null {
  return 'text' in payload && isReadable(payload.text) ? payload.text : null;
}

/** Up to `count` bytes. It does not decode the rest. */
export function firstBytes(payload: Payload, count: number): Uint8Array {
  const start =
    'text' in payload
      ? { text: payload.text.slice(0, count + 1) }
      : { base64: payload.base64.slice(0, Math.ceil(count / 3) * 4) };
  return bytesOf(start).subarray(0, count);
}

/** The beginning of a payload on one line: as text if it is readable, and otherwise in hexadecimal. */
export function preview(payload: Payload, bytesMax = 24): string {
  const text = textOf(payload);
  if (text !== null) return oneLine(unescapeJson(text));
  const start = firstBytes(payload, bytesMax + 1);
  return hex(start.subarray(0, bytesMax)) + (start.length > bytesMax ? ' …' : '');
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

/** Binary data is often valid UTF-8 by chance, such as Protobuf with small numbers. */
function isReadable(text: string): boolean {
  const start = text.slice(0, CHARACTERS_EXAMINED);
  return !CONTROL.test(start) && !isProtobufOfStrings(start);
}

/** The tag of a string in field 1 is a line feed, and many lengths are printable characters. */
function isProtobufOfStrings(text: string): boolean {
  if (!text.startsWith('\n')) return false;
  const bytes = new TextEncoder().encode(text);
  let index = 0;
  while (index + 1 < bytes.length && (bytes[index]! & 7) === 2) index += 2 + bytes[index + 1]!;
  return index === bytes.length;
}

function hex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
}

function payload(text: string | null | undefined, base64: string | null | undefined): Payload | null {
  if (text != null) return { text };
  return base64 == null ? null : { base64 };
}
