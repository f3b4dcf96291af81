import { Client, Webhook } from "flotilla-client";
import { Kafka, logLevel } from "kafkajs";
import { serve } from "./billing.ts";
import { follow, type Order, place } from "./orders.ts";
import { ship } from "./shipping.ts";

const {
    KAFKA_BOOTSTRAP = "127.0.0.1:9092",
    FLOTILLA_URL = "http://127.0.0.1:7402",
    WEBHOOK_PORT = "9900",
    WEBHOOK_SECRET = "",
} = process.env;

/** Stands in for a payment provider. */
async function charge(order: Order): Promise<void> {
    console.log("charging order", order.id);
    if (order.total > 1000) throw new Error("the payment has failed");
}

/** Stands in for a parcel service. */
async function dispatch(orderId: string): Promise<void> {
    console.log("shipping order", orderId);
}

const client = new Client({ url: FLOTILLA_URL });
const billing = { flotillaUrl: FLOTILLA_URL, client, webhook: new Webhook(WEBHOOK_SECRET), charge, reminderMs: 5000 };
await serve(billing, Number(WEBHOOK_PORT));

const kafka = new Kafka({ brokers: KAFKA_BOOTSTRAP.split(","), logLevel: logLevel.ERROR });
await place(kafka, [
    { id: "101", total: 25 },
    { id: "102", total: 5000 },
]);
const consumer = await follow(kafka, console.log);
await ship(client, dispatch);

// Leave the group, so that its next member need not wait for a timeout.
await consumer.disconnect();
process.exit();
