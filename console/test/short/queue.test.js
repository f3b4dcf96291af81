import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { assertAccessible, button, confirm, goTo, link, preview, rowsOf, shows } from '../harness/browser.js';
import { useCluster } from '../harness/suite.js';

const QUEUE = '/v1/subscriptions/thumbnails';

describe('a queue', () => {
  const suite = useCluster(() => ({ nodes: 1 }));

  test('a new queue shows its workers and their outcomes, and nothing about an endpoint', async (t) => {
    const { cluster } = suite;
    await cluster.createTopic('uploads');
    const page = await suite.open(t, '/subscriptions');
    const form = {
      Name: 'thumbnails',
      Topic: 'uploads',
      Delivery: 'pull',
      Settings: 'attempt_timeout_ms=600000',
    };
    await confirm(await preview(page, 'Create subscription', form));
    await shows(page, 'No workers');
    assert.doesNotMatch(await page.locator('main').innerText(), /endpoint/i);
    assert.equal(await button(page, 'Test endpoint').count(), 0);

    await cluster.publish('uploads', [{ value: 'cat' }, { value: 'dog' }, { value: 'fox' }]);
    const receive = async (worker) =>
      (await cluster.call('POST', `${QUEUE}/receive?worker=${worker}`)).messages[0];
    const accepted = await receive('fast');
    const rejected = await receive('fast');
    await receive('slow');
    await cluster.call('POST', `${QUEUE}/settle`, {
      accept: [accepted.receipt],
      reject: [{ receipt: rejected.receipt, reason: 'not an image' }],
    });
    await rowsOf(page, 'Latest attempts')
      .filter({ hasText: /failed.*not an image/ })
      .waitFor();
    await rowsOf(page, 'Latest attempts').filter({ hasText: 'accepted' }).waitFor();
    await rowsOf(page, 'Workers').filter({ hasText: 'slow' }).waitFor();
    await rowsOf(page, 'Leases')
      .filter({ hasText: /0\/2.*slow/ })
      .waitFor();
    await assertAccessible(page);

    await link(page, 'Settings').click();
    await shows(page, 'How long a lease lasts');
    assert.equal(await rowsOf(page, 'Settings').filter({ hasText: 'max_in_flight' }).count(), 0);

    await goTo(page, '/trace?message=uploads/0/1');
    await shows(page, 'not an image');
    assert.doesNotMatch(await page.locator('main').innerText(), /no response/);

    await goTo(page, '/subscriptions/thumbnails/dead-letters');
    const redrive = await preview(page, 'Redrive these', {});
    assert.match(await redrive.innerText(), /1 message again to the workers of the queue/);
    await confirm(redrive);

    await goTo(page, '/subscriptions');
    await rowsOf(page, 'Subscriptions').filter({ hasText: 'none (queue)' }).waitFor();
  });
});
