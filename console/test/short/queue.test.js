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
    assert.equal(await rowsOf(page, 'Settings').filter({ hasText: 'bearer_token' }).count(), 0);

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

  test('a queue is in the menu, the overview and the search, and its retries can be started', async (t) => {
    const { cluster } = suite;
    await cluster.createTopic('letters');
    const page = await suite.open(t, '/topics');
    await link(page, 'Queues').click();
    await confirm(await preview(page, 'Create queue', { Name: 'mailer', Topic: 'letters' }));
    await cluster.publish('letters', [{ value: 'one' }, { value: 'two' }]);
    for (const action of ['defer', 'release']) {
      const { messages } = await cluster.call('POST', '/v1/subscriptions/mailer/receive');
      await cluster.call('POST', '/v1/subscriptions/mailer/settle', {
        [action]: [{ receipt: messages[0].receipt, delay: '1h' }],
      });
    }

    await link(page, '2 delayed').click();
    await rowsOf(page, 'Waiting retries').filter({ hasText: '0/1' }).waitFor();
    await assertAccessible(page);
    await confirm(await preview(page, 'Retry all now'));
    await shows(page, 'No waiting retries');

    await goTo(page, '');
    await rowsOf(page, 'Queues')
      .filter({ hasText: /mailer.*letters\s*2/ })
      .waitFor();
    await assertAccessible(page);
    await page.keyboard.press('Control+k');
    await page.getByPlaceholder('queue or message id').fill('queue mailer');
    await page.getByRole('option', { name: /^mailer/ }).click();
    await page.waitForURL('**/queues/mailer');
  });
});
