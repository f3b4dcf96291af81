// The worker that pulls shipments from a queue.

import { setTimeout } from "node:timers/promises";

type Dispatch = (orderId: string) => Promise<void>;
type Message = { receipt: string; value?: string };

/** Calls `dispatch` with the order id of each shipment, until `stop` is aborted. */
export async function ship(flotillaUrl: string, dispatch: Dispatch, stop?: AbortSignal): Promise<void> {
    const queue = `${flotillaUrl}/v1/subscriptions/shipping`;
    while (!stop?.aborted) {
        try {
            const { messages } = (await post(`${queue}/receive?wait=20s`, {})) as { messages: Message[] };
            for (const message of messages) await post(`${queue}/settle`, await handle(message, dispatch));
        } catch (error) {
            console.error(`cannot use the queue: ${error}`); // an unsettled message comes again
            await setTimeout(1000);
        }
    }
}

/** Returns the settlement of the message. */
async function handle({ receipt, value }: Message, dispatch: Dispatch): Promise<object> {
    const orderId = parse(value ?? "");
    if (!orderId) return { reject: [{ receipt, reason: "invalid shipment" }] }; // a retry cannot help
    try {
        await dispatch(orderId);
        return { accept: [receipt] };
    } catch (error) {
        return { release: [{ receipt, reason: String(error) }] }; // Flotilla retries
    }
}

async function post(url: string, body: object): Promise<unknown> {
    const response = await fetch(url, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(body),
        signal: AbortSignal.timeout(30_000),
    });
    if (!response.ok) throw new Error(`POST ${url}: ${await response.text()}`);
    return response.json();
}

function parse(value: string): string | undefined {
    try {
        return JSON.parse(value).id;
    } catch {
        return undefined;
    }
}
