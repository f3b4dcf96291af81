// Produces and consumes with Kafka's client.

import { type Consumer, type Kafka, Partitioners } from "kafkajs";

export type Order = { id: string; total: number };

/** Resolves when all orders are stored. */
export async function place(kafka: Kafka, orders: Order[]): Promise<void> {
    const producer = kafka.producer({ idempotent: true, createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    try {
        const messages = orders.map((order) => ({ key: order.id, value: JSON.stringify(order) }));
        await producer.send({ topic: "orders", messages });
    } finally {
        await producer.disconnect();
    }
}

/** Calls `handle` for each result, as a member of a consumer group, until the consumer is disconnected. */
export async function follow(kafka: Kafka, handle: (topic: string, value: string) => void): Promise<Consumer> {
    const consumer = kafka.consumer({ groupId: "dashboard", readUncommitted: false, maxWaitTimeInMs: 500 });
    await consumer.connect();
    const topics = ["invoices", "shipments", "reminders", "billing_errors", "shipping_errors"];
    await consumer.subscribe({ topics, fromBeginning: true });
    await consumer.run({ eachMessage: async ({ topic, message }) => handle(topic, String(message.value)) });
    return consumer;
}
