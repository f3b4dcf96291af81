// The entry point for publishing and for workers.

import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { FlotillaError } from "./error.js";
import { stringify } from "./json.js";
import { ATTEMPT_TIMEOUT_MS, backoffMs, type Connection, pathSegment, Transport } from "./transport.js";
import { type Handler, type WorkerOptions, work } from "./worker.js";

/** The token and the files default to the variables of the command line, such as FLOTILLA_TOKEN_FILE. */
export type ClientOptions = {
    /** The HTTP addresses of nodes. Default: FLOTILLA_HTTP_URL, or http://127.0.0.1:7402. */
    url?: string | string[];
    token?: string;
    tokenFile?: string;
    caFile?: string;
    certificateFile?: string;
    keyFile?: string;
    /** Limits a publish with all its retries. Default: 30 seconds. */
    timeoutMs?: number;
};

export type PublishOptions = {
    /** Only the first message with an id is stored. Default: a random one. */
    id?: string;
    key?: string | Uint8Array;
    headers?: Record<string, string | Uint8Array>;
};

export type Published = { id: string; partition: number; offset: number; duplicate: boolean };
export type Scheduled = { id: string; scheduledId: string; due: Date; duplicate: boolean };
type ScheduledBody = { id: string; scheduled_id: string; due: string; duplicate: boolean };

/** A client of one cluster. It need not be closed. */
export class Client {
    readonly #connection: Connection;
    readonly #transport: Transport;
    readonly #timeoutMs: number;

    constructor(options: ClientOptions = {}) {
        if (typeof options !== "object" || Array.isArray(options)) throw new TypeError("give the addresses as new Client({ url })");
        const { env } = process;
        const url = options.url ?? (env.FLOTILLA_HTTP_URL || "http://127.0.0.1:7402");
        const hasToken = options.token !== undefined || options.tokenFile !== undefined;
        const read = (file?: string) => (file ? readFileSync(file, "utf8") : undefined);
        this.#connection = {
            urls: (typeof url === "string" ? url.split(",") : url).map((node) => node.trim().replace(/\/+$/, "")),
            token: hasToken ? options.token : env.FLOTILLA_TOKEN || undefined,
            tokenFile: hasToken ? options.tokenFile : env.FLOTILLA_TOKEN_FILE,
            tls: {
                ca: read(options.caFile ?? env.FLOTILLA_CA_FILE),
                cert: read(options.certificateFile ?? env.FLOTILLA_CERTIFICATE_FILE),
                key: read(options.keyFile ?? env.FLOTILLA_KEY_FILE),
            },
        };
        this.#transport = new Transport(this.#connection);
        this.#timeoutMs = options.timeoutMs ?? 30_000;
    }

    /** Stores a message once, even if a node fails. Bytes and strings are sent as they are, and other values as JSON. */
    async publish(topic: string, value: unknown, options: PublishOptions = {}): Promise<Published> {
        return this.#store(`/publish/${pathSegment(topic)}`, value, options, {});
    }

    /** Like `publish`, but the message reaches the topic after a delay in milliseconds, or at a time. */
    async schedule(topic: string, value: unknown, when: number | Date, options: PublishOptions = {}): Promise<Scheduled> {
        const headers: Record<string, string> = { "flotilla-call-id": randomUUID() };
        if (typeof when === "number") headers["flotilla-scheduled-after"] = `${Math.ceil(when)}ms`;
        else headers["flotilla-scheduled-at"] = when.toISOString();
        const stored = await this.#store<ScheduledBody>(`/scheduled/${pathSegment(topic)}`, value, options, headers);
        return { id: stored.id, scheduledId: stored.scheduled_id, due: new Date(stored.due), duplicate: stored.duplicate };
    }

    /**
     * Calls `handler` for each job. A return accepts the job, and an exception releases it for a retry.
     *
     * Resolves after a graceful stop. Rejects with a FlotillaError if a retry cannot help, for example if the queue does not exist.
     */
    work(queue: string, handler: Handler, options: WorkerOptions = {}): Promise<void> {
        return work(this.#connection, queue, handler, options);
    }

    async #store<T>(path: string, value: unknown, options: PublishOptions, schedule: Record<string, string>): Promise<T> {
        const [body, mediaType] = encode(value);
        const messageId = options.id ?? randomUUID();
        const headers = {
            "content-type": mediaType,
            "x-kb-messageid": percentEncode(messageId),
            ...recordHeaders(options),
            ...schedule,
        };
        const deadline = performance.now() + this.#timeoutMs;
        let definite = true;
        for (let round = 1; ; round++) {
            try {
                return await this.#transport.post<T>({
                    path,
                    body,
                    headers,
                    expect: "id",
                    timeoutMs: ATTEMPT_TIMEOUT_MS * round,
                    deadline,
                });
            } catch (error) {
                if (!(error instanceof FlotillaError)) throw error;
                definite &&= error.definite;
                const delayMs = error.retryAfterMs + backoffMs(round);
                if (!error.retryable || performance.now() + delayMs >= deadline) throw Object.assign(error, { definite, messageId });
                await sleep(delayMs);
            }
        }
    }
}

function encode(value: unknown): [body: string | Uint8Array, mediaType: string] {
    if (value instanceof Blob || value instanceof Promise)
        throw new TypeError("a payload cannot be a Blob or a Promise: await its content");
    if (value instanceof ArrayBuffer) return encode(new Uint8Array(value));
    if (ArrayBuffer.isView(value))
        return [new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice(), "application/octet-stream"];
    if (typeof value === "string") return [value, "text/plain; charset=utf-8"];
    return [stringify(value), "application/json"];
}

function recordHeaders({ key, headers = {} }: PublishOptions): Record<string, string> {
    const fields: Record<string, string> = { "flotilla-encoding": "percent" };
    if (key !== undefined) fields["flotilla-key"] = percentEncode(key);
    for (const [name, value] of Object.entries(headers)) {
        if (name.toLowerCase() === "content-type") fields["content-type"] = Buffer.from(value).toString();
        else fields[`flotilla-header-${percentEncode(name)}`] = percentEncode(value);
    }
    return fields;
}

/** Also encodes capital letters, because HTTP does not keep them in names. */
function percentEncode(value: string | Uint8Array): string {
    const bytes = Buffer.from(value).toString("latin1");
    return bytes.replace(/[^a-z0-9-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}
