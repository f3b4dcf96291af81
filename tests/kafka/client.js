// KafkaJS, with the classic protocol. `__init__.py` describes the arguments.
const { readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");
const { setTimeout: pause } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const PARTITIONS = 12;
const topic = "shop.orders";
const properties = readFileSync(process.argv[2], "utf8").matchAll(/^(.+?)=(.*)$/gm);
const settings = Object.fromEntries(Array.from(properties, ([, name, value]) => [name, value]));
const total = Number(process.argv[3]);
const kafka = new Kafka({
  brokers: settings["bootstrap.servers"].split(","),
  ssl: { ca: readFileSync(settings["ssl.ca.location"]) },
  sasl: { mechanism: "scram-sha-512", username: settings["sasl.username"], password: settings["sasl.password"] },
  logLevel: logLevel.ERROR,
});

// Each request has one partition, so that the offsets of its records follow from the response.
async function write() {
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  const waiting = Array.from({ length: PARTITIONS }, () => []);
  createInterface({ input: process.stdin }).on("line", (line) => {
    const [key, value] = line.split(" ");
    const partition = Buffer.from(key).reduce((sum, byte) => sum + byte, 0) % PARTITIONS;
    waiting[partition].push({ partition, key, value });
  });
  while (!process.stdin.readableEnded || waiting.some((queue) => queue.length > 0)) {
    for (const queue of waiting.filter((queue) => queue.length > 0)) {
      const messages = queue.splice(0);
      const [{ baseOffset }] = await producer.send({ topic, messages });
      for (const [index, { partition, key, value }] of messages.entries()) {
        console.log(`wrote ${partition} ${Number(baseOffset) + index} ${key} ${value}`);
      }
    }
    await pause(5);
  }
  await producer.disconnect();
}

async function read() {
  const consumer = kafka.consumer({ groupId: "shop.node", maxWaitTimeInMs: 500 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  const seen = new Set();
  await new Promise((done, fail) => {
    const eachMessage = async ({ partition, message }) => {
      console.log(`read ${partition} ${message.offset} ${message.key} ${message.value}`);
      if (seen.add(`${message.value}`).size === total) done();
    };
    consumer.run({ eachMessage }).catch(fail);
  });
  await consumer.disconnect();
}

Promise.all([write(), read()]).then(() => process.exit(0));
