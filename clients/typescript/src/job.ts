// The argument of a handler, and the errors with which it settles a job.

import { inspect } from "node:util";
import { parse } from "./json.js";
import type { Message, Settlement } from "./protocol.js";

const DELAY_MS_MAX = 7 * 24 * 3600 * 1000;
const REASON_BYTES_MAX = 1024;

/** A leased message. */
export interface Job {
    /** The same in all attempts, and for no other job. */
    readonly id: string;
    /** Counts from 1. */
    readonly attempt: number;
    readonly value: Buffer;
    readonly isTombstone: boolean;
    readonly key?: Buffer;
    readonly headers: Readonly<Record<string, Buffer | undefined>>;
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
    readonly timestampMs: number;
    /** Aborted when the lease is lost, or the timeout or the grace period is over. A handler that stops early must throw. */
    readonly signal: AbortSignal;
    /** Throws unless the value is UTF-8. */
    text(): string;
    /** Integers beyond 2^53 become bigint. The type is not checked. */
    json<T = unknown>(): T;
}

/** Throw it with a reason to make the job a dead letter at once. */
export class Reject extends Error {
    override name = "Reject";
}

/** Throw it to fail this attempt, and to choose the delay until the next one. */
export class RetryAfter extends Error {
    override name = "RetryAfter";

    constructor(
        readonly delayMs: number,
        reason = "the handler asked for a retry",
    ) {
        super(reason);
    }
}

/** Throw it to give the job back without using an attempt. */
export class Defer extends Error {
    override name = "Defer";

    constructor(readonly delayMs: number) {
        super();
    }
}

export function readJob(message: Message, signal: AbortSignal): Job {
    const { id, attempt, topic, partition, offset } = message;
    const value = readBytes(message.value, message.value_base64);
    const text = () => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
    return {
        id,
        attempt,
        value: value ?? Buffer.alloc(0),
        isTombstone: value === undefined,
        key: readBytes(message.key, message.key_base64),
        headers: Object.fromEntries(message.headers.map((header) => [header.key, readBytes(header.value, header.value_base64)])),
        topic,
        partition,
        offset,
        timestampMs: message.timestamp_ms,
        signal,
        text,
        json: <T>() => parse(text()) as T,
    };
}

export function settlementOf(error: unknown): Settlement {
    if (error instanceof Defer) return { action: "defer", delay: withUnit(error.delayMs) };
    if (error instanceof Reject) return { action: "reject", reason: shorten(error.message) };
    if (error instanceof RetryAfter) return { action: "release", reason: shorten(error.message), delay: withUnit(error.delayMs) };
    return { action: "release", reason: shorten(error instanceof Error ? String(error) : inspect(error)) };
}

function withUnit(delayMs: number): string {
    return `${delayMs > 0 ? Math.ceil(Math.min(delayMs, DELAY_MS_MAX)) : 0}ms`;
}

/** Also replaces lone surrogates, which would make the whole request invalid. */
function shorten(reason: string): string {
    return Buffer.from(reason).toString("utf8", 0, REASON_BYTES_MAX);
}

function readBytes(text?: string, base64?: string): Buffer | undefined {
    if (text !== undefined) return Buffer.from(text);
    return base64 === undefined ? undefined : Buffer.from(base64, "base64");
}
