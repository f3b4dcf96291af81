// The data that passes between the caller's thread, which runs the handlers, and the thread of the supervisor.

import type { FlotillaError } from "./error.js";
import type { Connection } from "./transport.js";

export type Settings = {
    connection: Connection;
    queue: string;
    name: string;
    concurrency: number;
    timeoutMs: number;
    graceMs: number;
};

/** A job as a node sends it. */
export type Message = {
    receipt: string;
    id: string;
    attempt: number;
    topic: string;
    partition: number;
    offset: number;
    timestamp_ms: number;
    key?: string;
    key_base64?: string;
    value?: string;
    value_base64?: string;
    headers: { key: string; value?: string; value_base64?: string }[];
    alone?: boolean;
};

export type Settlement = { action: "accept" | "release" | "reject" | "defer"; reason?: string; delay?: string };

export type ToSupervisor =
    { type: "begun"; receipt: string } | { type: "done"; receipt: string; settlement: Settlement } | { type: "pong" } | { type: "stop" };

export type FromSupervisor =
    | { type: "run"; message: Message; claim: Int32Array }
    | { type: "abort"; receipt: string; reason: string }
    | { type: "ping" }
    | { type: "warning"; text: string }
    | { type: "stopped"; error?: Partial<FlotillaError> & { message: string } };

export function newClaim(): Int32Array {
    return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}

/** Succeeds in only one thread, so a job is either begun or given back. */
export function takeClaim(claim: Int32Array): boolean {
    return Atomics.exchange(claim, 0, 1) === 0;
}
