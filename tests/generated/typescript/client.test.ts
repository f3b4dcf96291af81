// Tests openapi-fetch with the types of openapi-typescript. ../run.py copies this file beside the generated types.

import assert from 'node:assert/strict';
import createClient from 'openapi-fetch';
import type { components, paths } from './flotilla.js';

type Schemas = components['schemas'];

const { NODE, PROXY, TOKEN, RUN, ENDPOINT = '' } = process.env;
const topic = `orders-${RUN}`;
const path = { topic };
// This client has no default address.
const baseUrl = PROXY || NODE;
const client = createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${TOKEN}` } });
// Without this, the client serialises a payload as JSON.
const verbatim = { bodySerializer: (body: string) => body };

// Each step uses the records of the earlier ones.
for (const step of [topics, publish, keys, batch, search, schedule, transaction, groups, subscriptions, cluster, problems]) {
  await step();
}

async function topics() {
  const created = await ok(client.POST('/v1/topics', { body: { name: topic, partitions: 8, config: { 'retention.ms': '7d' } } }));
  assert.equal(created.config.retention_ms, '604800000');
  await ok(client.PATCH('/v1/topics/{topic}', { params: { path }, body: { config: { 'retention.ms': '1h' } } }));
  const described = await ok(client.GET('/v1/topics/{topic}', { params: { path } }));
  assert.equal(described.config.retention_ms, '3600000');
  assert.equal(described.partitions.length, 8);
  const reset = await ok(client.PATCH('/v1/topics/{topic}', { params: { path }, body: { config: { 'retention.ms': null } } }));
  assert.notEqual(reset.config.retention_ms, '3600000');
  assert.ok((await ok(client.GET('/v1/topics'))).topics.some((line) => line.name === topic));
}

async function publish() {
  const params = { path, header: { 'Flotilla-Partition': 0 } };
  const body = JSON.stringify({ order_id: 101 });
  const record = await read(await ok(client.POST('/publish/{topic}', { params, body, ...verbatim })));
  assert.equal(record.value, '{"order_id":101}');
  assert.equal(record.headers.find((header) => header.key === 'content-type')?.value, 'application/json');

  const serialisedTwice = await ok(client.POST('/publish/{topic}', { params, body }));
  assert.equal(serialisedTwice.warnings?.length, 1);

  // The type of a payload is `string`, so bytes come from the serialiser.
  const binary = client.POST('/publish/{topic}', {
    params,
    headers: { 'Content-Type': 'application/octet-stream' },
    body: '',
    bodySerializer: () => new Uint8Array([0, 0xff, 0x80]),
  });
  assert.equal((await read(await ok(binary))).value_base64, 'AP+A');
}

async function keys() {
  const header = { 'Flotilla-Encoding': 'percent', 'Flotilla-Key': 'Zo%C3%AB' };
  const single = await read(await ok(client.POST('/publish/{topic}', { params: { path, header }, body: 'paid', ...verbatim })));
  const many = await ok(client.POST('/v1/topics/{topic}/records', { params: { path }, body: [{ key: 'Zoë', value: 'sent' }] }));
  const inBatch = await read(outcomesOf(many)[0]);
  assert.equal(single.partition, inBatch.partition);
  assert.deepEqual([single.key, inBatch.key], ['Zoë', 'Zoë']);
}

async function batch() {
  const body = [{ value: { total: 12 } }, { value: 'lost', partition: 99 }];
  const request = client.POST('/v1/topics/{topic}/records', { params: { path }, body });
  assert.equal((await request).response.status, 207);
  const [stored, refused] = outcomesOf(await ok(request));
  assert.equal((await read(stored)).value, '{"total":12}');
  assert.ok('code' in refused);
  assert.equal(refused.code, 'UNKNOWN_PARTITION');
}

async function search() {
  const found = await ok(client.GET('/v1/topics/{topic}/search', { params: { path, query: { key: 'Zoë', text: 'paid' } } }));
  assert.deepEqual(
    found.records.map((record) => [record.value, record.truncated]),
    [['paid', false]],
  );
}

async function schedule() {
  const params = { path, header: { 'X-KB-ScheduledMinutes': 60 } };
  const { scheduled_id } = await ok(client.POST('/scheduled/{topic}', { params, body: 'later', ...verbatim }));
  const waitingIds = async () => {
    const { messages } = await ok(client.GET('/v1/scheduled', { params: { query: { topic } } }));
    return messages.map((message) => message.scheduled_id);
  };
  assert.deepEqual(await waitingIds(), [scheduled_id]);
  const canceled = await client.DELETE('/v1/scheduled/{scheduled_id}', { params: { path: { scheduled_id } } });
  assert.equal(canceled.response.status, 204);
  assert.deepEqual(await waitingIds(), []);
}

async function transaction() {
  const params = { path: { id: `order:17/${RUN}` } };
  const committed = await ok(client.POST('/v1/transactions/{id}/commit', { params, body: { records: [{ topic, value: 'committed' }] } }));
  assert.equal(committed.duplicate, false);
  assert.equal((await read(committed.records[0])).value, 'committed');
  assert.equal((await ok(client.GET('/v1/transactions/{id}', { params }))).transaction.state, 'committed');
}

async function groups() {
  const params = { path: { group: `billing-${RUN}` } };
  const set = await client.PUT('/v1/groups/{group}/offsets', { params, body: { offsets: [{ topic, partition: 0, offset: 1 }] } });
  assert.equal(set.response.status, 204);
  const [lag] = (await ok(client.GET('/v1/groups/{group}', { params }))).partitions;
  assert.equal(lag.committed_offset, 1);
  assert.equal(lag.lag, Number(lag.high_watermark) - 1);
}

async function subscriptions() {
  const name = `hook-${RUN}`;
  const params = { path: { name } };
  const created = await ok(client.POST('/v1/subscriptions', { body: { name, topic, endpoint: ENDPOINT, start: 'latest' } }));
  assert.equal(created.name, name);
  assert.equal((await ok(client.GET('/v1/subscriptions/{name}', { params }))).topic, topic);
  assert.equal((await client.DELETE('/v1/subscriptions/{name}', { params })).response.status, 204);
  assert.equal((await client.GET('/v1/subscriptions/{name}', { params })).error?.status, 404);
}

async function cluster() {
  const { nodes } = await ok(client.GET('/v1/cluster'));
  assert.deepEqual(
    nodes.map((node) => node.up),
    [true],
  );
}

async function problems() {
  const missing = await client.GET('/v1/topics/{topic}', { params: { path: { topic: 'missing' } } });
  assert.equal(missing.error?.code, 'UNKNOWN_TOPIC');
  assert.equal((await createClient<paths>({ baseUrl }).GET('/v1/topics')).error?.status, 401);
}

async function read(outcome: Schemas['OutcomeBody']) {
  assert.ok(!('code' in outcome), JSON.stringify(outcome));
  const query = { partition: outcome.partition, offset: String(outcome.offset), wait_ms: 10_000 };
  return (await ok(client.GET('/v1/topics/{topic}/records', { params: { path, query } }))).records[0];
}

// The response is a string only if the request has lines of JSON.
function outcomesOf(response: Schemas['OutcomesBody'] | string) {
  assert.ok(typeof response !== 'string');
  return response.outcomes;
}

async function ok<T>(request: Promise<{ data?: T; error?: unknown }>): Promise<T> {
  const { data, error } = await request;
  assert.ok(data !== undefined, JSON.stringify(error));
  return data;
}
