// The same console for an empty cluster, a phone, a million keys and 1,000 topics. Each test adds to the cluster.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { assertAccessible, button, field, link, NARROW, rowsOf, shows } from '../harness/browser.js';
import { createManyTopics, publishDistinctKeys } from '../harness/bulk.js';
import { EMPTY_PAGES, LARGE_PAGES, SHOP_PAGES } from '../harness/pages.js';
import { openShop } from '../harness/shop.js';
import { useCluster } from '../harness/suite.js';

async function visit(page, pages, check) {
  for (const [path, text] of pages) {
    await page.goto(`/console${path}`);
    await shows(page, text);
    await check(page);
  }
}

describe('a small cluster', () => {
  const suite = useCluster();

  test('each page of an empty cluster says what to do', async (t) => {
    await visit(await suite.open(t, ''), EMPTY_PAGES, assertAccessible);
  });

  test('the overview says that all is well unless the doctor finds a problem, such as a full disk', async (t) => {
    const { findings } = JSON.parse(await suite.cluster.run('doctor', '--output', 'json'));
    const problem = findings.find(({ severity }) => severity !== 'note');
    const page = await suite.open(t, '');
    await shows(page, 'Nodes up');
    assert.equal(await page.getByText('All is well').count(), problem ? 0 : 1);
  });

  test('each page fits a phone', async (t) => {
    await openShop(suite.cluster);
    const page = await suite.open(t, '/trace', { viewport: NARROW, colorScheme: 'dark' });
    await button(page, 'Menu').click();
    await link(page, 'Topics').click();
    await shows(page, 'payments');
    await visit(page, SHOP_PAGES, async () => {
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), NARROW.width, page.url());
      await assertAccessible(page);
    });
  });
});

describe('a large cluster', () => {
  const suite = useCluster(() => ({ nodes: 1 }));

  test('a search finds one of a million keys', async (t) => {
    await publishDistinctKeys(suite.cluster, 'keys', 1_000_000);
    const page = await suite.open(t, '/topics/keys?key=key-17');
    await shows(page, '1 record shown, all 1,000,000 read');
    assert.match(await rowsOf(page, 'Records').innerText(), /"id":17,/);
  });

  test('1,000 topics are listed in pages, sorted and filtered', async (t) => {
    await createManyTopics(suite.cluster, 1_000);
    const page = await suite.open(t, '/topics');
    await button(page, 'Next page').click();
    await shows(page, '51–100 of 1,001');
    await button(page, 'Topic').click();
    await field(page, 'Filter topics').fill('events-12');
    await page.reload();
    await shows(page, 'events-129');
    const names = await rowsOf(page, 'Topics').getByRole('link').allInnerTexts();
    assert.deepEqual([names.length, names[0], names.at(-1)], [11, 'events-129', 'events-12']);
    await visit(page, LARGE_PAGES, assertAccessible);
  });
});
