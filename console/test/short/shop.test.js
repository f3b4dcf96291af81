// Three nodes during an incident. The tests share the cluster, and the incident comes last because it repairs it.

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
import { SHOP_PAGES } from '../harness/pages.js';
import { openShop, ORDERS, REFUSAL, REFUSED_ORDERS } from '../harness/shop.js';
import { useCluster } from '../harness/suite.js';
import { until } from '../harness/until.js';

describe('a shop', () => {
  const suite = useCluster();
  let shop;
  before(async () => (shop = await openShop(suite.cluster)));

  test('every page shows its data and is accessible, in light and dark', async (t) => {
    const page = await suite.open(t, '/trace');
    for (const [path, text] of SHOP_PAGES) {
      await goTo(page, path);
      await shows(page, text);
      await page.emulateMedia({ colorScheme: 'light' });
      await assertAccessible(page);
      await page.emulateMedia({ colorScheme: 'dark' });
      await assertAccessible(page, ['color-contrast', 'link-in-text-block']);
    }
  });

  test('a search by key, header and field is kept in the address', async (t) => {
    const page = await suite.open(t, '/topics/orders');
    await field(page, 'Key').fill('customer-3');
    await field(page, 'Filter (CEL)').fill("headers.region == 'us' && message.order_id > 20");
    await button(page, 'Search').click();
    await shows(page, '2 records shown');

    await page.reload();
    await shows(page, '2 records shown');
    const rows = await rowsOf(page, 'Records').allInnerTexts();
    assert.deepEqual(
      rows.map((row) => /"order_id":(\d+)/.exec(row)[1]),
      ['88', '54'],
    );
  });

  test('the keyboard alone reaches a record', async (t) => {
    const page = await suite.open(t, '');
    await shows(page, 'Nodes up');
    await page.keyboard.press('Control+k');
    await page.getByRole('combobox').pressSequentially('orders');
    await page.getByRole('option', { name: 'orders topic', selected: true }).waitFor();
    await assertAccessible(page);
    await page.keyboard.press('Enter');
    await shows(page, 'order_id');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await shows(page, `order-${ORDERS - 1}`);

    await page.keyboard.press('Escape');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    assert.equal(await page.locator(':focus').innerText(), '2/39');
    await page.keyboard.type('gs');
    await page.waitForURL('**/console/subscriptions');
  });

  test('the overview leads to the causes of the incident and to their remedies', async (t) => {
    const { cluster } = suite;
    const load = cluster.spawn(
      'bench',
      'produce',
      '--topic',
      'clicks',
      '--rate',
      500,
      '--records',
      50_000,
      '--record-size',
      100,
    );
    t.after(() => load.kill());
    const page = await suite.open(t, '');

    await link(page, 'Open dead letters').click();
    await rowsOf(page, 'Causes').filter({ hasText: REFUSAL }).waitFor();
    shop.endpoint.isRepaired = true;
    const redrive = await preview(page, 'Redrive these', {});
    assert.match(await redrive.innerText(), new RegExp(`delivers ${REFUSED_ORDERS} messages again`));
    await assertAccessible(page);
    assert.equal(shop.endpoint.accepted.length, ORDERS - REFUSED_ORDERS);
    await confirm(redrive);
    await until(
      'all orders have arrived',
      () => new Set(shop.endpoint.accepted.map((order) => order.order_id)).size === ORDERS,
    );

    await page.getByRole('link', { name: 'Overview' }).click();
    // A group counts as stopped when its oldest unread record has been in the log for a minute.
    await link(page, 'Open group billing').click({ timeout: 150_000 });
    const committed = async () =>
      (await cluster.get('/v1/groups/billing')).partitions.map((lag) => lag.committed_offset);
    const reset = await preview(page, 'Reset offsets', { 'Continue at': 'latest' });
    assert.match(await reset.innerText(), /skips 90 records of orders, and reads 0 records again/);
    assert.deepEqual(await committed(), [10, 10, 10]);
    await confirm(reset);
    assert.deepEqual(await committed(), [40, 40, 40]);

    await until('both problems are gone', async () => {
      await page.goto('/console');
      await shows(page, 'Service mail is degraded');
      return !/billing|dead letters/i.test(await page.getByLabel('Problems').innerText());
    });

    await page.goto('/console/audit');
    await shows(page, 'CreateTopic');
    const [newest, previous] = await rowsOf(page, 'Audit log').allInnerTexts();
    assert.match(newest, /group:billing/);
    assert.match(previous, /invoicing/);
  });
});
