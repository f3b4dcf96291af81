// Publishes a record to Flotilla, reads it, and handles an error.
//
//   npm ci
//   npm start 127.0.0.1:7400

import { promisify } from 'node:util';
import { fileURLToPath } from 'node:url';
import grpc from '@grpc/grpc-js';
import protoLoader from '@grpc/proto-loader';
import protobuf from 'protobufjs';

const TOPIC = 'example-node';
const address = process.argv[2] ?? '127.0.0.1:7400';
const protoFolder = process.env.PROTO ?? fileURLToPath(new URL('../../../proto', import.meta.url));

const definition = protoLoader.loadSync(
  ['errors', 'records', 'topics'].map((name) => `flotilla/v1/${name}.proto`),
  { includeDirs: [protoFolder], defaults: true, longs: Number },
);
const { flotilla } = grpc.loadPackageDefinition(definition);

/** A client whose unary calls return promises. */
function connect(Service) {
  const client = new Service(address, grpc.credentials.createInsecure());
  const call = (name) => promisify(client[name].bind(client));
  return { client, call };
}

const deadline = () => ({ deadline: Date.now() + 30_000 });
const topics = connect(flotilla.v1.TopicAdmin);
const produce = connect(flotilla.v1.Produce);
const fetch = connect(flotilla.v1.Fetch);

/** Prints the records of a partition. */
async function read(topic, partition) {
  const request = { topic, partition, start: { earliest: {} }, plainRecords: true };
  for await (const answer of fetch.client.fetch(request, deadline())) {
    for (const { offset, key, value } of answer.records) {
      console.log(`${offset} ${key}: ${value}`);
    }
  }
}

// The gRPC library does not decode the details of an error.
const rpc = protobuf.parse(`
  syntax = "proto3";
  message Status { int32 code = 1; string message = 2; repeated Any details = 3; }
  message Any { string type_url = 1; bytes value = 2; }
  message ErrorInfo { string reason = 1; string domain = 2; }
`, { keepCase: true }).root;
const errors = protobuf.loadSync(`${protoFolder}/flotilla/v1/errors.proto`);

/** Prints the code of an error, whose meaning never changes, and whether the request can be repeated. */
function explain(error) {
  const [encoded] = error.metadata.get('grpc-status-details-bin');
  for (const { type_url: type, value } of rpc.lookupType('Status').decode(encoded).details) {
    if (type.endsWith('/google.rpc.ErrorInfo')) {
      const { reason } = rpc.lookupType('ErrorInfo').decode(value);
      console.log(`${grpc.status[error.code]}, ${reason}: ${error.details}`);
    } else if (type.endsWith('/flotilla.v1.ErrorDetail')) {
      const { definite, retryable } = errors.lookupType('flotilla.v1.ErrorDetail').decode(value);
      console.log(`definite: ${definite}, retryable: ${retryable}`);
    }
  }
}

await topics.call('createTopic')({ name: TOPIC }, deadline()).catch((error) => {
  if (error.code !== grpc.status.ALREADY_EXISTS) throw error;
});

// Records with the same key are stored in order in the same partition. With a message id, a record can be sent again
// without duplicates.
const record = { key: Buffer.from('customer-4'), value: Buffer.from('two anchors'), messageId: 'order-17' };
const { partition } = await produce.call('produce')({ topic: TOPIC, records: { records: [record] } }, deadline());

await read(TOPIC, partition);
await read('no-such-topic', 0).catch(explain);
