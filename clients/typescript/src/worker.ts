// Runs handlers in the caller's thread. All requests of a worker are made by its supervisor, in another thread, so that leases are
// renewed even while a handler blocks the event loop.

import { randomBytes } from "node:crypto";
import { on } from "node:events";
import { hostname } from "node:os";
import { setImmediate } from "node:timers/promises";
import { isGeneratorObject } from "node:util/types";
import { Worker } from "node:worker_threads";
import { FlotillaError } from "./error.js";
import { Defer, type Job, readJob, settlementOf } from "./job.js";
import { type FromSupervisor, type Message, type Settings, type Settlement, type ToSupervisor, takeClaim } from "./protocol.js";
import { type Connection, pathSegment } from "./transport.js";

const CONCURRENCY_MAX = 1000;
/** No lease lasts that long, and timers overflow after 24 days. */
const TIMER_MS_MAX = 24 * 3600 * 1000;

export type Handler = (job: Job) => unknown;
type Logger = { warn(text: string, ...details: unknown[]): void };

export type WorkerOptions = {
    /** Jobs at a time, up to 1,000. Default: 1. */
    concurrency?: number;
    /** Time for one attempt. Default: 30 minutes. */
    timeoutMs?: number;
    /** Time for running jobs after a stop. Default: 25 seconds. */
    graceMs?: number;
    /** Unique, and shown in the console and in dead letters. Default: the host, the process id and a random suffix. */
    name?: string;
    /** Stops the worker gracefully. Without it, SIGTERM and Ctrl-C do. */
    signal?: AbortSignal;
    /** Gets failed jobs and retries. Default: console. */
    logger?: Logger;
};

export async function work(connection: Connection, queue: string, handler: Handler, options: WorkerOptions): Promise<void> {
    if (typeof handler !== "function") throw new TypeError("the handler must be a function that takes a job");
    const { signal, logger = console } = options;
    const workerData = readSettings(connection, queue, options);
    if (signal?.aborted) return;
    // Options of the process, such as --input-type, are not valid for this file.
    const supervisor = new Worker(new URL("./supervisor.js", import.meta.url), { workerData, execArgv: [] });
    const send = (event: ToSupervisor) => supervisor.postMessage(event);
    let isStopping = false;
    const removeListeners = onStop(signal, () => {
        isStopping = true;
        send({ type: "stop" });
    });
    const running = new Map<string, AbortController>();

    async function run(message: Message): Promise<void> {
        const { receipt } = message;
        if (isStopping) return send({ type: "done", receipt, settlement: settlementOf(new Defer(0)) });
        const controller = new AbortController();
        running.set(receipt, controller);
        send({ type: "begun", receipt });
        send({ type: "done", receipt, settlement: await call(handler, readJob(message, controller.signal), logger) });
        running.delete(receipt);
    }

    try {
        for await (const [event] of on(supervisor, "message") as AsyncIterable<[FromSupervisor]>) {
            switch (event.type) {
                case "run":
                    // A stop may have come while the previous handler blocked the event loop.
                    await setImmediate();
                    if (takeClaim(event.claim)) void run(event.message);
                    break;
                case "abort":
                    running.get(event.receipt)?.abort(new Error(event.reason));
                    break;
                case "ping":
                    send({ type: "pong" });
                    break;
                case "warning":
                    logger.warn(`flotilla: ${event.text}`);
                    break;
                case "stopped":
                    if (event.error) throw new FlotillaError(event.error.message, event.error);
                    return;
            }
        }
    } finally {
        removeListeners();
        await supervisor.terminate();
    }
}

async function call(handler: Handler, job: Job, logger: Logger): Promise<Settlement> {
    try {
        const result = await handler(job);
        if (result instanceof Error) throw result;
        if (isGeneratorObject(result)) throw new TypeError("the handler is a generator, so it has not run: remove the *");
        return { action: "accept" };
    } catch (error) {
        // The supervisor has logged why it has aborted the job.
        if (!(error instanceof Defer || job.signal.aborted))
            logger.warn(`flotilla: job ${job.id} failed in attempt ${job.attempt}:`, error);
        return settlementOf(error);
    }
}

function readSettings(connection: Connection, queue: string, options: WorkerOptions): Settings {
    const { concurrency = 1, timeoutMs = 1_800_000, graceMs = 25_000 } = options;
    if (!(Number.isInteger(concurrency) && concurrency >= 1 && concurrency <= CONCURRENCY_MAX && timeoutMs > 0 && graceMs >= 0)) {
        throw new RangeError(`concurrency must be from 1 to ${CONCURRENCY_MAX}, timeoutMs positive, and graceMs at least 0`);
    }
    return {
        connection,
        queue: pathSegment(queue),
        name: options.name ?? `${hostname().slice(0, 48)}-${process.pid}-${randomBytes(2).toString("hex")}`,
        concurrency,
        timeoutMs: Math.min(timeoutMs, TIMER_MS_MAX),
        graceMs: Math.min(graceMs, TIMER_MS_MAX),
    };
}

/** Returns a function that removes the listeners. */
function onStop(signal: AbortSignal | undefined, stop: () => void): () => void {
    if (signal) {
        signal.addEventListener("abort", stop);
        return () => signal.removeEventListener("abort", stop);
    }
    // Not `once`: npm forwards the Ctrl-C that its child also gets from the terminal.
    process.on("SIGINT", stop).on("SIGTERM", stop);
    return () => process.off("SIGINT", stop).off("SIGTERM", stop);
}
