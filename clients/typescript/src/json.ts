// JSON that keeps integers beyond 2^53, as bigint. They pass through the built-in functions as strings with a random prefix.

import { randomUUID } from "node:crypto";

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const PREFIX = `${randomUUID()}:`;
const PREFIXED = new RegExp(`"${PREFIX}(-?\\d+)"`, "g");

export function parse(text: string): unknown {
    // This also refuses invalid text, for which the pattern could be slow.
    const parsed = JSON.parse(text);
    if (!/\d{16}/.test(text)) return parsed;
    const isBig = (token: string) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
    const marked = text.replace(STRING_OR_NUMBER, (token) => (isBig(token) ? `"${PREFIX}${token}"` : token));
    return JSON.parse(marked, (_, value) =>
        typeof value === "string" && value.startsWith(PREFIX) ? BigInt(value.slice(PREFIX.length)) : value,
    );
}

export function stringify(payload: unknown): string {
    const text = JSON.stringify(payload, (_, value) => {
        if (value instanceof Map || value instanceof Set || (typeof value === "number" && !Number.isFinite(value))) {
            throw new TypeError(`JSON cannot represent ${value}: convert it first`);
        }
        return typeof value === "bigint" ? PREFIX + value : value;
    });
    if (text === undefined) throw new TypeError(`a payload cannot be ${typeof payload}: give bytes, a string or a JSON value`);
    return text.replace(PREFIXED, "$1");
}
