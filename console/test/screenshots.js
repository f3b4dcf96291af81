// Saves each page, light and dark, wide and narrow, with 0, 3 and 1,000 topics: screenshots.js DIRECTORY

import { join } from 'node:path';
import { launchBrowser, NARROW, newTab, shows, WIDE } from './harness/browser.js';
import { createManyTopics } from './harness/bulk.js';
import { Cluster } from './harness/cluster.js';
import { EMPTY_PAGES, LARGE_PAGES, SHOP_PAGES } from './harness/pages.js';
import { openShop } from './harness/shop.js';

const [directory] = process.argv.slice(2);
const browser = await launchBrowser();

async function photograph(cluster, scene, pages) {
  for (const [width, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
    const page = await newTab(browser, cluster, { viewport });
    for (const [path, text] of pages) {
      await page.goto(`/console${path}`);
      await shows(page, text);
      for (const colorScheme of ['light', 'dark']) {
        await page.emulateMedia({ colorScheme });
        const name = path.replace(/\W+/g, '-').slice(1, 40) || 'overview';
        await page.screenshot({ path: join(directory, `${scene}-${width}-${colorScheme}`, `${name}.png`) });
      }
    }
    await page.context().close();
  }
}

async function withCluster(work) {
  const cluster = await Cluster.start();
  await work(cluster).finally(() => cluster.stop());
}

try {
  await withCluster(async (cluster) => {
    await photograph(cluster, 'empty', EMPTY_PAGES);
    await openShop(cluster);
    await photograph(cluster, 'shop', SHOP_PAGES);
  });
  await withCluster(async (cluster) => {
    await createManyTopics(cluster, 1_000);
    await photograph(cluster, 'large', LARGE_PAGES);
  });
} finally {
  await browser.close();
}
