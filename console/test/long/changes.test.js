// Each change that the console offers: its preview, and its effect on the cluster.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { button, confirm, field, link, preview, rowsOf, shows } from '../harness/browser.js';
import { openShop, ORDERS, REFUSED_ORDERS } from '../harness/shop.js';
import { useCluster } from '../harness/suite.js';
import { until } from '../harness/until.js';

/** As a field for a time takes it, in UTC. */
const fieldTime = (ms) => new Date(ms).toISOString().slice(0, 19).replace(/:00$/, '');

describe('changes', () => {
  const suite = useCluster(() => ({ nodes: 1 }));
  let shop;
  /** A whole second just after the order with this id was published. */
  const secondAfter = (id) => Math.floor(shop.firstOrderMs / 1_000 + id + 1) * 1_000;
  before(async () => (shop = await openShop(suite.cluster)));

  test('a topic is created, published to, enlarged and deleted', async (t) => {
    const page = await suite.open(t, '/topics');
    await confirm(await preview(page, 'Create topic', { Name: 'notes.v1', Settings: 'retention_ms=60000' }));
    await shows(page, 'No records');
    await confirm(await preview(page, 'Publish record', { Key: 'k', Value: 'first note', Headers: 'a=b=c' }));
    await rowsOf(page, 'Records').filter({ hasText: 'first note' }).getByRole('link').click();
    await confirm(await preview(page, 'Publish a copy'));
    const { records } = await suite.cluster.get('/v1/topics/notes.v1/records');
    assert.deepEqual(
      records.map(({ key, value, headers }) => [key, value, headers.find(({ key }) => key === 'a').value]),
      Array(2).fill(['k', 'first note', 'b=c']),
    );

    await link(page, 'Settings').click();
    await confirm(await preview(page, 'Add partitions', { 'New number of partitions': '3' }));
    const topic = await suite.cluster.get('/v1/topics/notes.v1');
    assert.deepEqual([topic.partitions.length, topic.config.retention_ms], [3, '60000']);

    const deletion = await preview(page, 'Delete');
    assert.match(await deletion.innerText(), /deletes 3 partitions with 2 records/);
    assert.ok(await button(deletion, 'Delete').isDisabled());
    await confirm(deletion, 'notes.v1');
    await assert.rejects(suite.cluster.get('/v1/topics/notes.v1'), /UNKNOWN_TOPIC/);
  });

  test('the command of a preview does the same in a shell', async (t) => {
    const value = `it's $HOME \`id\` "quoted" \\n`;
    const page = await suite.open(t, '/topics/clicks');
    const dialog = await preview(page, 'Publish record', { Value: value });
    await dialog.getByText('Show as curl').click();
    await promisify(execFile)('sh', ['-c', await dialog.locator('.command code').innerText()]);
    assert.deepEqual(
      (await suite.cluster.get('/v1/topics/clicks/records')).records.map((record) => record.value),
      [value],
    );
  });

  test('a schema refuses records, and a new version shows its differences', async (t) => {
    const page = await suite.open(t, '/topics/payments/schema');
    const refused = await preview(page, 'Publish record', { Value: '{"order_id":1}' });
    await button(refused, 'Publish record').click();
    assert.match(await refused.getByRole('alert').innerText(), /amount/);
    await button(refused, 'Close').click();

    await confirm(await preview(page, 'Register version', { 'JSON Schema': '{"type":"object"}' }));
    await page.locator('del', { hasText: '"required"' }).waitFor();
    await field(page, 'Show').selectOption('2');
    assert.match(await page.locator('ins').innerText(), /^\+ +"type": "number"\s*$/);
  });

  test('records are read from a time and from an offset, in the zone of the reader', async (t) => {
    const page = await suite.open(t, '/topics/orders');
    const time = rowsOf(page, 'Records').locator('.time').first();
    const utc = new Date(shop.firstOrderMs + (ORDERS - 1) * 1_000).toISOString().replace('T', ' ');
    await time.hover();
    assert.ok(
      (await time.getAttribute('title')).startsWith(
        `${await time.innerText()} local time\n${utc.slice(0, -1)} UTC`,
      ),
    );
    assert.notEqual(await time.innerText(), utc.slice(0, -1));
    await button(page, 'UTC').click();
    assert.equal(await time.innerText(), utc);
    await field(page, 'Start').selectOption('time');
    await field(page, 'Time (UTC)').fill(fieldTime(secondAfter(99)));
    await button(page, 'Search').click();
    await shows(page, '20 records shown');
    assert.match(await rowsOf(page, 'Records').first().innerText(), /"order_id":100,/);

    await page.goto('/console/groups/billing');
    await link(page, '10').first().click();
    await shows(page, '30 records shown');

    await page.goto('/console/topics/orders');
    await button(page, 'Load more').click();
    await shows(page, '100 records shown');
    await rowsOf(page, 'Records').last().getByText('"order_id":20,').click();
    await shows(page, 'order-20');
  });

  test('a group is reset to a time, but not while it has members', async (t) => {
    const page = await suite.open(t, '/groups/billing', { timezoneId: 'UTC' });
    const reset = await preview(page, 'Reset offsets', {
      'Continue at': 'time',
      'Time (UTC)': fieldTime(secondAfter(5)),
    });
    assert.match(await reset.innerText(), /skips 0 records of orders, and reads 24 records again/);
    await confirm(reset);
    assert.deepEqual(
      (await suite.cluster.get('/v1/groups/billing')).partitions.map((lag) => lag.committed_offset),
      [2, 2, 2],
    );

    const consumer = suite.cluster.spawn('consume', 'orders', '--group', 'billing');
    t.after(() => consumer.kill());
    await rowsOf(page, 'Members').waitFor();
    assert.match(await (await preview(page, 'Reset offsets', {})).innerText(), /stop its consumers first/);
  });

  test('a subscription is tested, paused, resumed, rewound, and redrives one dead letter', async (t) => {
    const { accepted } = shop.endpoint;
    const page = await suite.open(t, '/subscriptions/invoicing', { timezoneId: 'UTC' });
    await confirm(await preview(page, 'Test endpoint'));
    assert.deepEqual(accepted.pop(), { test: true });
    await confirm(await preview(page, 'Pause'));
    assert.equal((await suite.cluster.get('/v1/subscriptions/invoicing')).config.paused, 'true');
    await confirm(await preview(page, 'Resume'));

    const rewind = await preview(page, 'Rewind', { 'Time (UTC)': fieldTime(secondAfter(114)) });
    assert.match(await rewind.innerText(), /has 5 messages since/);
    await confirm(rewind);
    await until('five orders have arrived again', () => accepted.length === ORDERS - REFUSED_ORDERS + 5);

    shop.endpoint.isRepaired = true;
    await link(page, 'Dead letters').click();
    await rowsOf(page, 'Records').filter({ hasText: '"order_id":30,' }).getByRole('link').click();
    await shows(page, 'Trace of the original message');
    await confirm(await preview(page, 'Redrive'));
    await until('the order has arrived', () => accepted.some((order) => order.order_id === 30));
    assert.equal(accepted.filter((order) => order.currency === 'CHF').length, 1);
  });

  test('a subscription is created and deleted', async (t) => {
    const page = await suite.open(t, '/subscriptions');
    await confirm(
      await preview(page, 'Create subscription', {
        Name: 'archive',
        Topic: 'payments',
        Endpoint: shop.endpoint.url,
      }),
    );
    await link(page, 'Dead letters').click();
    await shows(page, 'No dead letters');
    await confirm(await preview(page, 'Delete'), 'archive');
    await assert.rejects(suite.cluster.get('/v1/subscriptions/archive'), /UNKNOWN_SUBSCRIPTION/);
  });

  test('a scheduled message is cancelled', async (t) => {
    const page = await suite.open(t, '/scheduled');
    await confirm(await preview(page, 'Cancel message'));
    await until('no message waits', async () => (await suite.cluster.get('/v1/scheduled')).waiting === 0);
  });

  test('a rule is granted and revoked', async (t) => {
    const hasRule = async () =>
      (await suite.cluster.get('/v1/access/rules')).rules.includes('key:ci all topic:test-*');
    const page = await suite.open(t, '/access?q=key:ci');
    await confirm(
      await preview(page, 'Grant', { Principal: 'key:ci', Action: 'all', Resource: 'topic:test-*' }),
    );
    assert.ok(await hasRule());
    await confirm(await preview(page, 'Revoke'));
    assert.ok(!(await hasRule()));
  });
});
