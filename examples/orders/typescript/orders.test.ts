import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { PassThrough } from "node:stream";
import { type TestContext, test } from "node:test";
import { Client, Webhook } from "flotilla-client";
import { Kafka, logLevel } from "kafkajs";
import { Webhook as Signer } from "standardwebhooks";
import { serve } from "./billing.ts";
import { follow, type Order, place } from "./orders.ts";
import { ship } from "./shipping.ts";

const FLOTILLA = process.env.FLOTILLA_BIN ?? "flotilla";
const PORT = Number(process.env.FLOTILLA_PORT ?? 20000);
const FLOTILLA_URL = `http://127.0.0.1:${PORT + 2}`;
const KAFKA = `127.0.0.1:${PORT + 4}`;
const WEBHOOK_PORT = PORT + 5;
const SECRET = `whsec_${randomBytes(32).toString("base64")}`;
const client = new Client({ url: FLOTILLA_URL });
const timeout = 60_000;

test("orders are billed or dead-lettered", { timeout }, async (t) => {
    const charges = await start(t);
    const kafka = new Kafka({ brokers: [KAFKA], logLevel: logLevel.ERROR });
    await place(kafka, [
        { id: "flaky", total: 25 },
        { id: "failing", total: 25 },
        { id: "invalid", total: 0 },
    ]);
    const stream = new PassThrough({ objectMode: true, signal: t.signal });
    const consumer = await follow(kafka, (topic, value) => stream.write(`${topic} ${JSON.parse(value).id}`));
    const results = await stream.take(5).toArray().finally(consumer.disconnect);
    assert.deepEqual(results.sort(), [
        "billing_errors failing",
        "billing_errors invalid",
        "invoices flaky",
        "reminders flaky",
        "shipments flaky",
    ]);
    assert.deepEqual(charges, { flaky: 2, failing: 3 });
});

test("shipments are retried or dead-lettered", { timeout }, async (t) => {
    await start(t);
    const attempts: Record<string, number> = {};
    async function dispatch(id: string): Promise<void> {
        attempts[id] = (attempts[id] ?? 0) + 1;
        if (id === "failing" || attempts[id] === 1) throw new Error("the parcel service is busy");
    }
    const stop = new AbortController();
    const worker = ship(client, dispatch, AbortSignal.any([stop.signal, t.signal]));
    for (const shipment of [{ id: "flaky" }, { id: "failing" }, {}]) await client.publish("shipments", shipment);
    const kafka = new Kafka({ brokers: [KAFKA], logLevel: logLevel.ERROR });
    const stream = new PassThrough({ objectMode: true, signal: t.signal });
    const consumer = await follow(kafka, (topic, value) => topic === "shipping_errors" && stream.write(value));
    const deadLetters = await stream.take(2).toArray().finally(consumer.disconnect);
    stop.abort();
    await worker;
    assert.deepEqual(deadLetters.sort(), ['{"id":"failing"}', "{}"]);
    assert.deepEqual(attempts, { flaky: 2, failing: 3 });
});

test("a repeated delivery writes one invoice", { timeout }, async (t) => {
    await start(t);
    for (let attempt = 1; attempt <= 2; attempt++) {
        assert.equal((await deliver('{"id":"101","total":25}', SECRET)).status, 204);
    }
    const response = await fetch(`${FLOTILLA_URL}/v1/topics/invoices/records`);
    const { records } = (await response.json()) as { records: unknown[] };
    assert.equal(records.length, 1);
});

test("an invalid order is not retried", { timeout }, async (t) => {
    await start(t);
    assert.equal((await deliver("not JSON", SECRET)).headers.get("X-KB-Disposition"), "dead-letter");
});

test("a wrong signature is refused", { timeout }, async (t) => {
    const charges = await start(t);
    assert.equal((await deliver('{"id":"101","total":25}', "whsec_b3RoZXIh")).status, 401);
    assert.deepEqual(charges, {});
});

/** Starts a node and the webhook, and counts the attempts to charge each order. */
async function start(t: TestContext): Promise<Record<string, number>> {
    await startNode(t);
    const attempts: Record<string, number> = {};
    async function charge({ id }: Order): Promise<void> {
        attempts[id] = (attempts[id] ?? 0) + 1;
        if (id === "failing" || (id === "flaky" && attempts[id] === 1)) throw new Error("the payment has failed");
    }
    const billing = { flotillaUrl: FLOTILLA_URL, client, webhook: new Webhook(SECRET), charge, reminderMs: 2000 };
    const server = await serve(billing, WEBHOOK_PORT);
    t.after(() => once(server.close(), "close"));
    return attempts;
}

async function startNode(t: TestContext): Promise<void> {
    const directory = mkdtempSync(`${tmpdir()}/orders-`);
    mkdirSync(`${directory}/secrets`);
    writeFileSync(`${directory}/secrets/webhook`, SECRET);
    const dev = ["dev", "--nodes=1", `--base-port=${PORT}`, `--data-dir=${directory}`];
    const ports = [`--set=listen.kafka=${KAFKA}`, "--set=listen.connect=off"];
    const node = spawn(FLOTILLA, [...dev, ...ports], { stdio: ["ignore", "pipe", "inherit"] });
    const exited = once(node, "exit");
    t.after(async () => {
        node.kill();
        await exited;
        rmSync(directory, { recursive: true });
    });
    const [output] = await Promise.race([once(node.stdout, "data"), exited]);
    assert.match(String(output), /^ready:/);
    const env = { ...process.env, WEBHOOK_PORT: `${WEBHOOK_PORT}` };
    execFileSync(FLOTILLA, ["apply", "--file=../topics.yaml", `--bootstrap=127.0.0.1:${PORT}`], { env });
}

/** Calls the webhook as Flotilla does. */
function deliver(body: string, secret: string): Promise<Response> {
    const now = new Date();
    const headers = {
        "webhook-id": "delivery-1",
        "webhook-timestamp": `${Math.floor(now.getTime() / 1000)}`,
        "webhook-signature": new Signer(secret).sign("delivery-1", now, body),
    };
    return fetch(`http://127.0.0.1:${WEBHOOK_PORT}/`, { method: "POST", headers, body });
}
