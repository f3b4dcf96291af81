// The worker that pulls shipments from a queue.

import { type Client, type Job, Reject } from "flotilla-client";

/** Calls `dispatch` with the order id of each shipment, until `signal` is aborted, or else until Ctrl-C. */
export function ship(client: Client, dispatch: (orderId: string) => Promise<void>, signal?: AbortSignal): Promise<void> {
    async function handle(job: Job): Promise<void> {
        const { id } = job.json<{ id?: string }>();
        if (!id) throw new Reject("the shipment has no id"); // a retry cannot help
        await dispatch(id); // after an exception, Flotilla retries
    }
    return client.work("shipping", handle, { signal });
}
