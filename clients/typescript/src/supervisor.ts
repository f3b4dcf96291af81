// The thread of a worker that receives jobs for the free slots, and enforces their time limits.

import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";
import { FlotillaError } from "./error.js";
import { type Lease, Leases } from "./leases.js";
import { type FromSupervisor, type Message, newClaim, type Settings, type Settlement, type ToSupervisor, takeClaim } from "./protocol.js";
import { ATTEMPT_TIMEOUT_MS, backoffMs, Transport } from "./transport.js";

/** Short, because a stop waits for the response: it can contain leases. */
const RECEIVE_WAIT_MS = 2000;
const FINAL_SETTLEMENT_TIMEOUT_MS = 30_000;
const HUNG_HANDLERS_MAX = 100;
const GIVE_BACK: Settlement = { action: "defer", delay: "0s" };

type Run = { lease: Lease; claim: Int32Array; timeout: NodeJS.Timeout };
type Received = { messages: Message[]; lease_ms: number; detail?: string };

class Supervisor {
    readonly #settings: Settings;
    readonly #transport: Transport;
    readonly #leases: Leases;
    /** By receipt. */
    readonly #runs = new Map<string, Run>();
    #hungHandlers = 0;
    #isStopping = false;
    #error?: Error;
    #onPong?: () => void;

    constructor(settings: Settings) {
        this.#settings = settings;
        this.#transport = new Transport(settings.connection);
        const path = `/v1/subscriptions/${settings.queue}/settle`;
        this.#leases = new Leases(this.#transport, path, warn, abort, (error) => this.#stop(error));
    }

    async run(): Promise<void> {
        await this.#keepReceiving().catch((error) => this.#stop(error));
        await this.#leases.waitUntil(({ size }) => size === 0);
        reportStop(this.#error);
    }

    onEvent(event: ToSupervisor): void {
        if (event.type === "stop") this.#stop();
        else if (event.type === "pong") this.#onPong?.();
        else if (event.type === "begun") this.#runs.get(event.receipt)?.timeout.refresh();
        else this.#onDone(this.#runs.get(event.receipt), event.settlement);
    }

    #onDone(run: Run | undefined, settlement: Settlement): void {
        if (run) this.#finish(run, settlement);
        else this.#hungHandlers--;
    }

    async #keepReceiving(): Promise<void> {
        const { queue, name, concurrency } = this.#settings;
        let failures = 0;
        let detail: string | undefined;
        while (!this.#isStopping) {
            if (this.#hungHandlers > concurrency + HUNG_HANDLERS_MAX) {
                throw new FlotillaError(`${this.#hungHandlers} handlers still run after their timeout: make them use job.signal`);
            }
            const query = new URLSearchParams({
                max: `${concurrency - this.#leases.usedSlots}`,
                wait: `${RECEIVE_WAIT_MS}ms`,
                worker: name,
            });
            const path = `/v1/subscriptions/${queue}/receive?${query}`;
            try {
                const received = await this.#transport.post<Received>({
                    path,
                    expect: "messages",
                    timeoutMs: RECEIVE_WAIT_MS + ATTEMPT_TIMEOUT_MS,
                });
                failures = 0;
                if (received.detail && received.detail !== detail) warn(`queue ${queue} gives out no jobs: ${received.detail}`);
                detail = received.detail;
                this.#leases.setDuration(received.lease_ms);
                for (const message of received.messages) await this.#begin(message);
            } catch (error) {
                if (!(error instanceof FlotillaError && error.retryable)) throw error;
                warn(`cannot receive from queue ${queue}, retrying: ${error.message}`);
                await sleep(backoffMs(++failures));
            }
            await this.#leases.waitUntil(({ usedSlots }) => usedSlots < concurrency);
            // While the event loop is blocked, other workers should get the jobs.
            await new Promise<void>((resolve) => {
                this.#onPong = resolve;
                send({ type: "ping" });
            });
        }
    }

    async #begin(message: Message): Promise<void> {
        const lease = this.#leases.hold(message);
        if (message.alone) await this.#leases.waitUntil(({ size }) => size === 1);
        if (this.#isStopping || lease.isLost) {
            this.#leases.settle(lease, GIVE_BACK);
            return;
        }
        const { timeoutMs } = this.#settings;
        const reason = `the handler timed out after ${timeoutMs / 1000} s`;
        const timeout = setTimeout(() => this.#abandon(run, reason, { action: "release", reason }), timeoutMs);
        const run: Run = { lease, claim: newClaim(), timeout };
        this.#runs.set(lease.receipt, run);
        send({ type: "run", message, claim: run.claim });
        if (message.alone) await this.#leases.waitUntil(({ size }) => size === 0);
    }

    #stop(error?: Error): void {
        this.#error ??= error;
        if (this.#isStopping) return;
        this.#isStopping = true;
        setTimeout(() => {
            for (const run of this.#runs.values()) this.#abandon(run, "the grace period is over", GIVE_BACK);
            const unconfirmed = new FlotillaError(
                `no node has confirmed the last jobs of queue ${this.#settings.queue}, so they may run again`,
            );
            setTimeout(() => reportStop(this.#error ?? unconfirmed), FINAL_SETTLEMENT_TIMEOUT_MS);
        }, this.#settings.graceMs);
    }

    #abandon(run: Run, reason: string, settlement: Settlement): void {
        if (takeClaim(run.claim)) {
            warn(`job ${run.lease.jobId} is given back, because the event loop was blocked`);
            this.#finish(run, GIVE_BACK);
            return;
        }
        this.#hungHandlers++;
        abort(run.lease, reason);
        this.#finish(run, settlement);
    }

    #finish({ lease, timeout }: Run, settlement: Settlement): void {
        clearTimeout(timeout);
        this.#runs.delete(lease.receipt);
        this.#leases.settle(lease, settlement);
    }
}

function send(event: FromSupervisor): void {
    parentPort?.postMessage(event);
}

function warn(text: string): void {
    send({ type: "warning", text });
}

function abort({ jobId, receipt }: Lease, reason: string): void {
    warn(`job ${jobId} is aborted: ${reason}`);
    send({ type: "abort", receipt, reason });
}

function reportStop(error?: Error): void {
    // The copy of an Error in another thread would lack its own fields.
    send({ type: "stopped", error: error && { ...error, message: error.message } });
}

const supervisor = new Supervisor(workerData);
parentPort?.on("message", (event) => supervisor.onEvent(event));
await supervisor.run();
