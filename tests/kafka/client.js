// KafkaJS, with the classic protocol. `run` describes the arguments.
const { setTimeout: pause } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const BATCH = 20;
const [count, total] = process.argv.slice(3).map(Number);
const kafka = new Kafka({ brokers: process.argv[2].split(","), logLevel: logLevel.ERROR });

async function write() {
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  for (let first = 0; first < count; first += BATCH) {
    const messages = Array.from({ length: BATCH }, (_, at) => ({ key: `${first}`, value: `node ${first + at}` }));
    await producer.send({ topic: "orders", messages });
    await pause(BATCH);
  }
  await producer.disconnect();
}

async function read() {
  const consumer = kafka.consumer({ groupId: "node", maxWaitTimeInMs: 500 });
  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const seen = new Set();
  await new Promise((done, fail) => {
    const eachMessage = async ({ partition, message }) => {
      console.log(`${partition} ${message.offset} ${message.value}`);
      if (seen.add(`${message.value}`).size === total) done();
    };
    consumer.run({ eachMessage }).catch(fail);
  });
  await consumer.disconnect();
}

Promise.all([write(), read()]).then(() => process.exit(0));
