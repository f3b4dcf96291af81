// The tests share the cluster, and the outage comes last.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { before, describe, test } from 'node:test';
import { proxy } from '../../scripts/dev-server.js';
import { button, confirm, goTo, link, preview, rowsOf, shows, watchedTab } from '../harness/browser.js';
import { closeServer } from '../harness/processes.js';
import { useCluster } from '../harness/suite.js';

describe('a bad day', () => {
  const suite = useCluster();
  before(async () => {
    await suite.cluster.createTopic('orders');
    await suite.cluster.publish('orders', [{ value: '{"id":12345678901234567890,"to":{"city":"Ulm"}}' }]);
  });

  test('under the path of a proxy, a record shows its fields as columns', async (t) => {
    const server = createServer((request, response) => {
      if (!request.url.startsWith('/tools/flotilla/')) return response.writeHead(404).end();
      request.url = request.url.slice('/tools/flotilla'.length);
      proxy(suite.cluster.origin, request, response);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => closeServer(server));
    const page = await watchedTab(t, suite.browser, { origin: `http://127.0.0.1:${server.address().port}` });
    await page.goto('/tools/flotilla/console/topics');
    await link(page, 'orders').click();
    await button(page, 'id').click();
    await button(page, 'to.city').click();
    await page.reload();
    await page.getByRole('cell', { name: '12345678901234567890', exact: true }).waitFor();
    await page.getByRole('cell', { name: '"Ulm"', exact: true }).waitFor();
  });

  test('a setting takes a unit, and a deletion needs the name of the cluster', async (t) => {
    const page = await suite.open(t, '/topics/orders/settings?q=retention_bytes');
    await shows(page, 'Size of a partition');
    const change = await preview(page, 'Change', { Value: '2 MiB' });
    assert.ok(await button(change, 'Change').isDisabled(), 'retention deletes records');
    await confirm(change);
    assert.equal((await suite.cluster.get('/v1/topics/orders')).config.retention_bytes, '2097152');
    await rowsOf(page, 'Settings').filter({ hasText: 'changed' }).waitFor();

    const deletion = await preview(page, 'Delete');
    await deletion.getByLabel('to confirm').fill('orders');
    await deletion.getByLabel('name of the cluster').fill('staging');
    assert.ok(await button(deletion, 'Delete').isDisabled());
    assert.equal(await page.title(), 'orders · Topics · dev · Flotilla');
  });

  test('a subscription that does not keep up is behind', async (t) => {
    const page = await suite.open(t, '/trace');
    const slow = { name: 'slow', topic: 'orders', config: {}, state: 'delivering', lag_seconds: 840 };
    await page.route('**/v1/subscriptions*', (route) => route.fulfill({ json: { subscriptions: [slow] } }));
    await goTo(page, '/subscriptions');
    await page.locator('.badge.warning', { hasText: 'behind' }).waitFor();
  });

  test('nothing stays green when the node does not respond', async (t) => {
    const page = await suite.open(t, '');
    await page.locator('.badge.good').first().waitFor();
    await page.route('**/*', (route) => route.abort());
    await page.getByRole('alert').filter({ hasText: 'This page shows old data' }).waitFor();
    assert.equal(await page.locator('.good').count(), 0);
  });

  test('an outage is on every page, also if its finding is muted', async (t) => {
    await suite.cluster.killNode(2);
    await suite.cluster.killNode(3);
    const page = await suite.open(t, '');
    const finding = page.getByRole('listitem').filter({ hasText: 'This node reaches no majority' });
    await button(finding, 'Mute for a day').click();
    await page.reload();
    await shows(page, '1 muted finding');
    await goTo(page, '/topics');
    await rowsOf(page, 'Topics').filter({ hasText: 'leaderless' }).waitFor();
    for (const path of ['/groups', '/transactions', '/trace']) {
      await goTo(page, path);
      await page.getByRole('alert').filter({ hasText: 'You can still read' }).waitFor();
    }
  });
});
