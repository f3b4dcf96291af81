import { firstBytes, type Payload } from './payload';

/** What the shape of some bytes suggests. It is a guess, because a record does not name its format. */
export interface Hint {
  label: string;
  explanation: string;
}

export type Part = 'key' | 'value' | 'header';

const SCHEMA_PREFIX_BYTES = 5;
/** Registries count from 1 or 100,001. With larger ids, most bytes that begin with a zero would match. */
const SCHEMA_ID_MAX = 0xff_ffff;

export function hintsOf(payload: Payload, part: Part): Hint[] {
  // The ninth byte tells an integer from the beginning of something longer.
  const start = firstBytes(payload, 9);
  const view = new DataView(start.buffer, start.byteOffset, start.length);
  return [schemaHint(view), integerHint(view, part)].filter((hint) => hint !== null);
}

function schemaHint(view: DataView): Hint | null {
  if (view.byteLength < SCHEMA_PREFIX_BYTES || view.getUint8(0) !== 0) return null;
  const id = view.getUint32(1);
  if (id === 0 || id > SCHEMA_ID_MAX) return null;
  return {
    label: `Confluent schema ${id}`,
    explanation: `The first 5 bytes match the wire format of Confluent's Schema Registry, with the schema id ${id}.`,
  };
}

function integerHint(view: DataView, part: Part): Hint | null {
  if (view.byteLength !== 4 && view.byteLength !== 8) return null;
  // A value of this size is more often a short message than a very large number.
  if (part === 'value' && ![0, -1].includes(view.getInt8(0))) return null;
  const bits = view.byteLength * 8;
  const integer = bits === 64 ? view.getBigInt64(0) : view.getInt32(0);
  return {
    label: `int${bits} ${integer}`,
    explanation: `As a signed big-endian integer of ${bits} bits, this is ${integer}.`,
  };
}
