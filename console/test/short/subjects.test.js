import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import {
  assertAccessible,
  button,
  confirm,
  field,
  goTo,
  link,
  preview,
  rowsOf,
  shows,
} from '../harness/browser.js';
import { useCluster } from '../harness/suite.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const ID = { name: 'id', type: 'long' };
const NOTE = { name: 'note', type: 'string', default: '', doc: MARKUP };

describe('the schema registry', () => {
  const suite = useCluster(() => ({ nodes: 1 }));
  const register = (subject, type, text) =>
    suite.cluster.runWithInput(text, 'subject', 'register', subject, '--type', type, '--file', '-');
  const order = (...fields) => JSON.stringify({ type: 'record', name: 'Order', fields });

  before(async () => {
    const { cluster } = suite;
    await cluster.createTopic('orders');
    await register('orders-value', 'avro', order(ID));
    await register('orders-value', 'avro', order(ID, NOTE));
    await register(`a/${MARKUP}`, 'protobuf', 'syntax = "proto3"; message Refund { int32 cents = 1; }');
    await cluster.runWithInput(`{"id":9007199254740993,"note":"${MARKUP}"}`, 'produce', 'orders', '--encode');
    await cluster.publish('orders', [{ value: '\0\0\0\0\x63unknown' }]);
  });

  test('records are JSON with their schema id, and others say why they are not', async (t) => {
    const page = await suite.open(t, '/topics/orders');
    const rows = rowsOf(page, 'Records');
    await rows.filter({ hasText: `schema 2 {"id":9007199254740993,"note":"${MARKUP}"}` }).waitFor();
    await rows.filter({ hasText: /not decoded.*00 00 00 00 63/ }).waitFor();

    await goTo(page, '/topics/orders?filter=message.id == 1');
    await shows(page, '1 record could not be checked');
    await assertAccessible(page);
    await link(page, '0/1').click();
    await shows(page, 'Not decoded. The registry has no schema 99');

    await goTo(page, '/topics/orders?record=0-0');
    const value = page.getByRole('group', { name: 'Value' });
    await value.filter({ hasText: '"id": 9007199254740993' }).waitFor();
    await button(page, 'Bytes').click();
    await value.filter({ hasText: '00000000  00 00 00 00 02' }).waitFor();
    await link(page, 'Schema 2').click();
    await link(page, 'orders-value, version 2').waitFor();
    await assertAccessible(page);
  });

  test('the form encodes JSON, and a tail filters by it', async (t) => {
    const tail = await suite.open(t, '/topics/orders?from=live&text="id":42');
    await shows(tail, /^live$/);
    const page = await suite.open(t, '/topics/orders');
    await link(page, 'orders-value').waitFor();
    await confirm(await preview(page, 'Publish record', { Value: '{"id": 42}' }));
    await rowsOf(tail, 'Records').filter({ hasText: 'schema 2 {"id":42,"note":""}' }).waitFor();
  });

  test('a topic links to its subject, which shows the differences between versions', async (t) => {
    const page = await suite.open(t, '/topics/orders');
    await link(page, 'orders-value').click();
    await page.locator('ins').filter({ hasText: MARKUP }).waitFor();
    assert.equal(await rowsOf(page, 'Versions').count(), 2);
    await assertAccessible(page);
    await field(page, 'Show').selectOption('1');
    await page.getByRole('group', { name: 'Schema' }).filter({ hasNotText: 'note' }).waitFor();

    await goTo(page, '/subjects');
    await link(page, `a/${MARKUP}`).click();
    await shows(page, 'message Refund');
    await page.reload();
    await shows(page, 'message Refund');
  });
});
