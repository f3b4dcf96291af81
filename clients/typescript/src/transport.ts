// Sends requests to the nodes of a cluster, and moves to the next node when one fails.

import { readFileSync } from "node:fs";
import { Agent, fetch, type Response } from "undici";
import { FlotillaError } from "./error.js";

/** After this time without a response, the next node gets the request. */
export const ATTEMPT_TIMEOUT_MS = 5000;

/** Plain data, so that another thread can get a copy. */
export type Connection = {
    urls: string[];
    token?: string;
    tokenFile?: string;
    tls: { ca?: string; cert?: string; key?: string };
};

type Call = {
    path: string;
    body?: string | Uint8Array;
    headers?: Record<string, string>;
    /** A field that the response must have. */
    expect: string;
    /** For each node. */
    timeoutMs: number;
    /** On the clock of `performance.now`. */
    deadline?: number;
};

type ErrorBody = { code?: string; detail?: string; retryable?: boolean; definite?: boolean };

export class Transport {
    readonly #connection: Connection;
    // The global fetch is that of undici too, but Node.js does not export the agent that takes certificates.
    readonly #agent: Agent;
    #current = 0;

    constructor(connection: Connection) {
        const { urls, tls } = connection;
        if (urls.length === 0 || !urls.every((url) => /^https?:\/\/[^\s@?#]+$/.test(url) && URL.canParse(url))) {
            throw new TypeError("the address of a node must look like http://127.0.0.1:7402: correct `url` or FLOTILLA_HTTP_URL");
        }
        this.#connection = connection;
        this.#agent = new Agent({ connect: { ...tls, timeout: ATTEMPT_TIMEOUT_MS }, bodyTimeout: ATTEMPT_TIMEOUT_MS });
        this.#credentials();
    }

    /** Tries each node once. */
    async post<T>(call: Call): Promise<T> {
        const { urls } = this.#connection;
        const headers = { "content-type": "application/json", ...call.headers, ...this.#credentials() };
        const timeLeft = () => (call.deadline ?? Infinity) - performance.now();
        const errors: FlotillaError[] = [];
        let index = this.#current;
        for (;;) {
            try {
                const timeoutMs = Math.ceil(Math.max(1, Math.min(call.timeoutMs, timeLeft())));
                return await this.#postTo<T>(urls[index], { ...call, headers, timeoutMs });
            } catch (error) {
                if (!(error instanceof FlotillaError)) throw error;
                errors.push(error);
                error.definite = errors.every(({ definite }) => definite);
                if (error.status === 429 || (error.status && !error.retryable)) throw error;
                const next = (index + 1) % urls.length;
                if (this.#current === index) this.#current = next;
                index = next;
                error.retryable = errors.some(({ retryable }) => retryable);
                if (errors.length === urls.length || timeLeft() <= 0) throw error;
            }
        }
    }

    #credentials(): Record<string, string> {
        const { tokenFile } = this.#connection;
        let { token } = this.#connection;
        // The file may be in the middle of a rotation, so both errors are retryable.
        const facts = { retryable: true, definite: true };
        try {
            if (tokenFile) token = readFileSync(tokenFile, "utf8");
        } catch (error) {
            throw new FlotillaError(`cannot read the token: ${error}`, { ...facts, cause: error });
        }
        if (token === undefined) return {};
        if (/^[!-~]+$/.test(token.trim())) return { authorization: `Bearer ${token.trim()}` };
        throw new FlotillaError("the token is empty or has invalid characters: give one token or API key, without the word Bearer", facts);
    }

    async #postTo<T>(node: string, { path, body, headers, expect, timeoutMs }: Call): Promise<T> {
        let response: Response;
        let text: string;
        const controller = new AbortController();
        const timer = setTimeout(() => controller.abort(new Error(`timed out after ${timeoutMs} ms`)), timeoutMs);
        try {
            response = await fetch(node + path, {
                method: "POST",
                body,
                headers,
                signal: controller.signal,
                redirect: "manual",
                dispatcher: this.#agent,
            }).finally(() => clearTimeout(timer));
            // A response that has begun can contain leases, so only the time between its chunks is limited.
            text = await response.text();
        } catch (error) {
            throw connectionError(node, error as Error);
        }
        const fields = parseObject(text);
        if (response.ok && expect in fields) return fields as T;
        const { status } = response;
        const { code, detail, retryable = status === 429, definite = status >= 400 && status < 500 }: ErrorBody = fields;
        const unexpected = `unexpected response with status ${status}: is ${node} the HTTP port of a Flotilla node?`;
        throw new FlotillaError(code ? `${code}: ${detail}` : unexpected, {
            code,
            status,
            // All requests of this library are idempotent.
            retryable: retryable || status >= 500,
            definite,
            retryAfterMs: Number(response.headers.get("retry-after")) * 1000 || 0,
        });
    }
}

/** It is random, so that clients which failed together do not return together. */
export function backoffMs(failures: number): number {
    return Math.min(failures, 10) * 50 * (1 + Math.random());
}

export function pathSegment(name: string): string {
    if (typeof name === "string" && /^(?!\.\.?$)[\w.-]+$/.test(name)) return name;
    throw new TypeError(`"${name}" is not the name of a topic or queue: use letters, digits, ".", "_" and "-"`);
}

function connectionError(node: string, error: Error): FlotillaError {
    const { code, message } = (error.cause ?? error) as NodeJS.ErrnoException;
    if (/CERT|UNABLE_TO_VERIFY|WRONG_VERSION_NUMBER/.test(String(code))) {
        const detail = `cannot verify the certificate of ${node}: ${message}: check FLOTILLA_CA_FILE`;
        return new FlotillaError(detail, { definite: true, cause: error });
    }
    const definite = code === "ECONNREFUSED" || code === "ENOTFOUND";
    return new FlotillaError(`no response from ${node}: ${message || code}`, { retryable: true, definite, cause: error });
}

function parseObject(text: string): object {
    try {
        return Object(JSON.parse(text));
    } catch {
        return {};
    }
}
