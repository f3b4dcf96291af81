// The cluster of a shop during an incident: a consumer group has stopped, and an endpoint refuses some orders.

import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { closeServer, listen } from './processes.js';
import { until } from './until.js';

export const ORDERS = 120;
/** Every tenth order is in this currency, which the endpoint refuses until it is repaired. */
export const REFUSED_ORDERS = ORDERS / 10;
export const REFUSAL = 'no exchange rate for CHF';

export function order(id, timestampMs) {
  return {
    key: `customer-${id % 17}`,
    value: {
      order_id: id,
      total: 10 + ((id * 37) % 190),
      currency: id % 10 === 0 && id < ORDERS ? 'CHF' : 'EUR',
      items: [{ sku: `A-${100 + (id % 23)}`, quantity: 1 + (id % 3) }],
    },
    headers: [{ key: 'region', value: id % 2 ? 'eu' : 'us' }],
    message_id: `order-${id}`,
    partition: id % 3,
    timestamp_ms: timestampMs,
  };
}

export async function openShop(cluster) {
  const endpoint = await startEndpoint();
  await Promise.all([
    cluster.createTopic('orders', 3),
    cluster.createTopic('payments', 2),
    cluster.createTopic('clicks', 3),
  ]);
  await cluster.call('POST', '/v1/subscriptions', {
    name: 'invoicing',
    topic: 'orders',
    endpoint: endpoint.url,
    start: 'earliest',
    config: { max_attempts: '2', backoff_min_ms: '10' },
  });

  const firstOrderMs = Date.now() - 20 * 60_000;
  await cluster.publish(
    'orders',
    Array.from({ length: ORDERS }, (_, id) => order(id, firstOrderMs + id * 1_000)),
  );
  const offsets = [0, 1, 2].map((partition) => ({ topic: 'orders', partition, offset: 10 }));
  await cluster.call('PUT', '/v1/groups/billing/offsets', { offsets });

  await Promise.all([registerSchemas(cluster), registerServices(cluster)]);
  await cluster.call('POST', '/scheduled/clicks', { reminder: true }, { 'X-KB-ScheduledMinutes': '90' });
  await cluster.call('PATCH', '/v1/access/rules', {
    grant: ['key:billing consume topic:orders', 'key:billing consume group:billing'],
  });
  await until(
    'the refused orders are dead letters',
    async () => (await cluster.get('/v1/subscriptions/invoicing')).dead_lettered === REFUSED_ORDERS,
  );
  return { endpoint, firstOrderMs };
}

async function startEndpoint() {
  const endpoint = { isRepaired: false, accepted: [], close: () => closeServer(server) };
  const server = createServer(async (request, response) => {
    const body = await json(request);
    if (body.currency === 'CHF' && !endpoint.isRepaired) return response.writeHead(500).end(REFUSAL);
    endpoint.accepted.push(body);
    response.writeHead(204).end();
  });
  endpoint.url = `${await listen(server.unref())}/invoices`;
  return endpoint;
}

async function registerSchemas(cluster) {
  const first = {
    type: 'object',
    required: ['order_id', 'amount'],
    properties: { order_id: { type: 'integer' }, amount: { type: 'integer' } },
  };
  await cluster.call('POST', '/v1/topics/payments/schemas', first);
  await cluster.call('POST', '/v1/topics/payments/schemas', {
    ...first,
    properties: { ...first.properties, amount: { type: 'number' } },
  });
}

async function registerServices(cluster) {
  const instances = [
    ['checkout', 1],
    ['checkout', 2],
    ['stock', 1],
    ['mail', 1],
    ['mail', 2, 'the relay does not answer'],
  ];
  for (const [type, number, error] of instances) {
    await cluster.call('PUT', `/broker/services/${type}/instances/${type}-${number}`, {
      version: '1.4.2',
      lease_ms: 1_800_000,
      error,
    });
  }
  for (const [from, to] of [
    [null, 'checkout'],
    ['checkout', 'stock'],
    ['checkout', 'mail'],
    ['stock', 'mail'],
  ]) {
    await cluster.call('POST', `/broker/services/${to}/messages/order.placed${from ? `?from=${from}` : ''}`, {
      order_id: 1,
    });
  }
}
