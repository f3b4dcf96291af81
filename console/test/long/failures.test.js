import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { assertAccessible, button, link, preview, rowsOf, shows } from '../harness/browser.js';
import { useCluster } from '../harness/suite.js';
import { until } from '../harness/until.js';

describe('failures while a page is open', () => {
  const suite = useCluster();
  before(() => suite.cluster.createTopic('orders', 3));

  const publish = (value) =>
    until(`"${value}" is published`, () =>
      suite.cluster.publish('orders', [{ value, message_id: value, partition: 0 }]),
    );
  const values = async (page) => (await rowsOf(page, 'Records').locator('code').allInnerTexts()).reverse();

  async function openTail(t) {
    const page = await suite.open(t, '/topics/orders?from=live');
    await page.getByText('live', { exact: true }).waitFor();
    return page;
  }

  test('another node dies: the overview says so, and recovers', async (t) => {
    const page = await suite.open(t, '');
    await shows(page, '3 of 3');
    await suite.cluster.killNode(3);
    await shows(page, /Node 3 at .* does not answer/);
    await shows(page, '2 of 3');
    await assertAccessible(page);

    await link(page, 'Open partitions').click();
    await rowsOf(page, 'Partitions')
      .filter({ hasText: 'orders' })
      .filter({ hasText: 'under replicated' })
      .first()
      .waitFor();
    await page.goBack();
    suite.cluster.restartNode(3);
    await shows(page, 'all replicated');
    assert.doesNotMatch(await page.getByLabel('Problems').innerText(), /does not answer/);
  });

  test('the node of the page dies: data stays, a change is not reported as made, and the tail misses nothing', async (t) => {
    const tail = await openTail(t);
    await publish('before');
    await shows(tail, 'before');
    const page = await suite.open(t, '/topics');
    await shows(page, 'orders');
    const dialog = await preview(page, 'Create topic', { Name: 'lost' });

    await suite.cluster.killNode(1);
    await button(dialog, 'Create topic').click();
    await shows(page, 'The change may have been applied');
    await button(dialog, 'Close').click();
    await shows(page, 'This page shows old data');
    assert.equal(await rowsOf(page, 'Topics').count(), 1);
    await shows(tail, 'reconnecting');
    await until('another node takes a record', () =>
      suite.cluster.callNode(2, 'POST', '/v1/topics/orders/records', [
        { value: 'during', message_id: 'during', partition: 0 },
      ]),
    );

    suite.cluster.restartNode(1);
    await page.getByText('This page shows old data').waitFor({ state: 'detached' });
    await publish('after');
    await shows(tail, 'after');
    assert.deepEqual(await values(tail), ['before', 'during', 'after']);
  });

  test('a browser that sleeps for an hour catches up', async (t) => {
    const page = await suite.open(t, '/trace');
    await page.clock.install();
    await page.goto('/console/topics/orders?from=live');
    await page.getByText('live', { exact: true }).waitFor();
    await publish('evening');
    await shows(page, 'evening');

    // The timers of the page stand still, and the network is gone. Then each overdue timer fires once.
    await page.clock.pauseAt(Date.now() + 1_000);
    await page.context().setOffline(true);
    await publish('night');
    await suite.cluster.call('PATCH', '/v1/topics/orders', { partitions: 4 });
    await page.clock.fastForward('01:00:00');
    await page.context().setOffline(false);
    await page.clock.resume();

    await publish('morning');
    await shows(page, 'morning');
    await shows(page, '4 partitions');
    assert.deepEqual(await values(page), ['evening', 'night', 'morning']);
  });

  test('a tail shows only the records with its key and text', async (t) => {
    const page = await suite.open(t, '/topics/orders?from=live&key=a&text=paid');
    await page.getByText('live', { exact: true }).waitFor();
    const records = [
      ['b', 'paid 1'],
      ['a', 'open 2'],
      ['a', 'paid 3'],
    ];
    await suite.cluster.publish(
      'orders',
      records.map(([key, value]) => ({ key, value, partition: 0 })),
    );
    await shows(page, 'paid 3');
    assert.equal(await rowsOf(page, 'Records').count(), 1);
  });

  test('a tail of a busy topic stays small, and says that it skips', async (t) => {
    const page = await openTail(t);
    await suite.cluster.run(
      'bench',
      'produce',
      '--topic',
      'orders',
      '--records',
      50_000,
      '--record-size',
      100,
    );
    await shows(page, 'some were skipped');
    await until('the tail is full', async () => (await rowsOf(page, 'Records').count()) === 100);
  });
});
