// Renews each lease of a worker until its settlement is confirmed. The loops end with their thread.

import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { FlotillaError } from "./error.js";
import type { Message, Settlement } from "./protocol.js";
import { ATTEMPT_TIMEOUT_MS, backoffMs, type Transport } from "./transport.js";

const ACCEPT_CALLS_MAX = 4;

export type Lease = { receipt: string; jobId: string; isLost: boolean; settlement?: Settlement };
type Settled = { settlements: { outcome: string; detail?: string }[]; lease_ms?: number };

export class Leases {
    readonly #held = new Set<Lease>();
    readonly #unconfirmed = new Set<Lease>();
    readonly #events = new EventEmitter();
    #leaseMs = 30_000;
    #renewalRounds = 1;
    #renewal?: NodeJS.Timeout;

    constructor(
        private readonly transport: Transport,
        private readonly path: string,
        private readonly warn: (text: string) => void,
        private readonly onLost: (lease: Lease, reason: string) => void,
        private readonly onRefusal: (error: Error) => void,
    ) {
        this.#renewAfter(0);
        // Each action has its own loop, because a settlement can wait long for its dead letter.
        for (const action of ["release", "reject", "defer"] as const) void this.#keepSettling(action);
        for (let call = 0; call < ACCEPT_CALLS_MAX; call++) void this.#keepSettling("accept");
    }

    get size(): number {
        return this.#held.size;
    }

    /** A slot is free when its settlement is being sent, so that the next receive need not wait for the confirmation. */
    get usedSlots(): number {
        return this.size - this.#unconfirmed.size;
    }

    async waitUntil(condition: (leases: this) => boolean): Promise<void> {
        while (!condition(this)) await once(this.#events, "changed");
    }

    setDuration(leaseMs?: number): void {
        if (!leaseMs || leaseMs === this.#leaseMs) return;
        this.#leaseMs = leaseMs;
        this.#renewAfter(0);
    }

    hold({ receipt, id }: Message): Lease {
        const lease = { receipt, jobId: id, isLost: false };
        this.#held.add(lease);
        return lease;
    }

    settle(lease: Lease, settlement: Settlement): void {
        lease.settlement = settlement;
        this.#events.emit(settlement.action);
    }

    #renewAfter(delayMs: number): void {
        clearTimeout(this.#renewal);
        this.#renewal = setTimeout(() => this.#renew(), delayMs);
    }

    async #renew(): Promise<void> {
        this.#renewAfter(this.#leaseMs / 3);
        const leases = [...this.#held].filter(({ isLost }) => !isLost);
        if (leases.length === 0) return;
        try {
            const receipts = leases.map(({ receipt }) => receipt);
            // If all nodes are slow, a fixed timeout would never be enough.
            const results = await this.#send("renew", receipts, Math.min((this.#renewalRounds * this.#leaseMs) / 4, ATTEMPT_TIMEOUT_MS));
            this.#renewalRounds = 1;
            for (const [index, lease] of leases.entries()) {
                if (results[index].outcome === "settled" || lease.settlement) continue;
                lease.isLost = true;
                this.onLost(lease, `the job has lost its lease: ${results[index].detail}`);
            }
        } catch (error) {
            this.warn(`cannot renew ${leases.length} leases, retrying: ${error}`);
            this.#renewalRounds++;
            this.#renewAfter(Math.min(this.#leaseMs / 10, 1000));
        }
    }

    async #keepSettling(action: Settlement["action"]): Promise<void> {
        for (;;) {
            const leases = [...this.#held].filter((lease) => lease.settlement?.action === action && !this.#unconfirmed.has(lease));
            if (leases.length === 0) {
                await once(this.#events, action);
                continue;
            }
            for (const lease of leases) this.#unconfirmed.add(lease);
            this.#events.emit("changed");
            await this.#confirm(action, leases);
            for (const lease of leases) {
                this.#held.delete(lease);
                this.#unconfirmed.delete(lease);
            }
            this.#events.emit("changed");
        }
    }

    async #confirm(action: Settlement["action"], leases: Lease[]): Promise<void> {
        const items = leases.map(({ receipt, settlement }) =>
            action === "accept" ? receipt : { receipt, reason: settlement?.reason, delay: settlement?.delay },
        );
        for (let failures = 1; ; failures++) {
            try {
                const results = await this.#send(action, items, ATTEMPT_TIMEOUT_MS);
                for (const [index, { outcome, detail }] of results.entries()) {
                    if (outcome !== "settled" && outcome !== "already-finished")
                        this.warn(`cannot ${action} job ${leases[index].jobId}: ${detail}`);
                }
                return;
            } catch (error) {
                if (!(error instanceof FlotillaError)) throw error;
                if (action === "defer" && error.status === 400) {
                    this.warn(`releasing ${leases.length} jobs, because the cluster cannot defer them: ${error.message}`);
                    return this.#confirm("release", leases);
                }
                this.warn(
                    `cannot ${action} ${leases.length} jobs, ${error.retryable ? "retrying" : "so they will run again"}: ${error.message}`,
                );
                if (!error.retryable) return this.onRefusal(error);
                await sleep(backoffMs(failures));
            }
        }
    }

    async #send(action: string, items: unknown[], timeoutMs: number): Promise<Settled["settlements"]> {
        const body = JSON.stringify({ [action]: items });
        const response = await this.transport.post<Settled>({ path: this.path, body, expect: "settlements", timeoutMs });
        this.setDuration(response.lease_ms);
        return response.settlements;
    }
}
