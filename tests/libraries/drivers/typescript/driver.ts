// The driver of the TypeScript library. See ../../README.md.

import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Defer, type Job, Reject, RetryAfter, SignatureError, Webhook } from "flotilla-client";

const client = new Client();
const runs = new Map<string, number>();
const emit = (value: unknown) => console.log(JSON.stringify(value));

async function handle(job: Job): Promise<void> {
    const { id, ms = 0, do: action } = job.json<{ id: string; ms?: number; do?: string }>();
    const report = (event: string) => emit({ event, id, attempt: job.attempt, at_ms: Date.now() });
    report("start");
    try {
        if (action === "block") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
        else if (ms > 0) await sleep(ms, undefined, { signal: job.signal });
    } catch (error) {
        report("cancelled");
        throw error;
    }
    const run = (runs.get(id) ?? 0) + 1;
    runs.set(id, run);
    if (action === "fail") throw new Error("boom");
    if (action === "reject") throw new Reject("bad job");
    if (action === "retry" && job.attempt === 1) throw new RetryAfter(1000, "later");
    if (action === "defer" && run <= 3) throw new Defer(100);
    if (action === "hang") await new Promise(() => {});
    if (action === "crash") process.exit(70);
    report("done");
}

const commands: Record<string, (...words: string[]) => Promise<void>> = {
    async work(queue, ...numbers) {
        const [concurrency, timeoutMs, graceMs] = numbers.map(Number);
        emit({ event: "ready" });
        await client.work(queue, handle, { concurrency, timeoutMs, graceMs });
    },

    async relay(queue, topic) {
        await client.work(queue, (job) => {
            const value = String(job.key) === "json" ? job.json() : job.value;
            return client.publish(topic, value, { key: job.key, headers: { note: job.headers.note ?? "" } });
        });
    },

    async publish(topic, when, id) {
        const due = when === "after" ? 300_000 : new Date(Date.now() + 600_000);
        const stored = await (when === "now"
            ? client.publish(topic, "hello", { id })
            : client.schedule(topic, "hello", due, { id }));
        emit({ id: stored.id, duplicate: stored.duplicate });
    },

    async verify(...secrets) {
        const webhook = new Webhook(secrets);
        const deliveries = (await json(process.stdin)) as { body: string; headers: Record<string, string> }[];
        const results = deliveries.map(({ body, headers }) => {
            try {
                return webhook.verify(body, headers) === webhook.verify(Buffer.from(body), new Headers(headers));
            } catch (error) {
                if (error instanceof SignatureError) return false;
                throw error;
            }
        });
        emit(results);
    },
};

await commands[process.argv[2]](...process.argv.slice(3));
