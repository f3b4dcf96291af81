// The webhook to which Flotilla posts each order.

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { buffer } from "node:stream/consumers";
import type { Client, Webhook } from "flotilla-client";
import type { Order } from "./orders.ts";

export type Billing = {
    flotillaUrl: string;
    client: Client;
    webhook: Webhook;
    charge: (order: Order) => Promise<void>;
    reminderMs: number;
};

export async function serve(billing: Billing, port: number): Promise<Server> {
    const server = createServer(async (request, response) => {
        try {
            response.statusCode = await handle(billing, request);
        } catch (error) {
            console.error(`cannot bill an order: ${error}`);
            response.statusCode = 500; // Flotilla retries
        }
        if (response.statusCode === 422) {
            response.setHeader("X-KB-Disposition", "dead-letter"); // a retry cannot help
        }
        response.end();
    });
    await once(server.listen(port, "127.0.0.1"), "listening");
    return server;
}

async function handle(billing: Billing, request: IncomingMessage): Promise<number> {
    const body = await buffer(request);
    let webhookId: string;
    try {
        webhookId = billing.webhook.verify(body, request.headers);
    } catch {
        return 401;
    }
    const order = parse(body);
    if (!order) return 422;
    await bill(billing, order, webhookId);
    return 204;
}

/** All attempts have the same webhook id, so Flotilla stores each write once. */
async function bill(billing: Billing, order: Order, webhookId: string): Promise<void> {
    await billing.charge(order);
    const records = [
        { topic: "invoices", key: order.id, value: order },
        { topic: "shipments", key: order.id, value: { id: order.id } },
    ];
    await post(`${billing.flotillaUrl}/v1/transactions/${webhookId}/commit`, { records });
    await billing.client.schedule("reminders", { id: order.id }, billing.reminderMs, { id: webhookId });
}

async function post(url: string, body: object): Promise<void> {
    const response = await fetch(url, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(body),
        signal: AbortSignal.timeout(10_000),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`POST ${url}: ${text}`);
}

function parse(body: Buffer): Order | undefined {
    try {
        const { id, total } = JSON.parse(body.toString());
        const isValid = typeof id === "string" && id !== "" && Number.isInteger(total) && total > 0;
        return isValid ? { id, total } : undefined;
    } catch {
        return undefined;
    }
}
