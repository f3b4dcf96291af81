import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { assertAccessible, button, confirm, link, preview, rowsOf, shows } from '../harness/browser.js';
import { startDatabase } from '../harness/database.js';
import { useCluster } from '../harness/suite.js';
import { until } from '../harness/until.js';

describe('a connector', () => {
  const suite = useCluster(() => ({ nodes: 1 }));

  test('the SQL of the diagnosis repairs a connector that lacks rights', async (t) => {
    const database = await startDatabase();
    t.after(() => database.stop());
    database.sql(
      'CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders SELECT generate_series(1, 1234); CREATE ROLE app LOGIN',
    );
    const connector = () => suite.cluster.get('/v1/connectors/shop');

    async function storedRows() {
      const { partitions } = await suite.cluster.get('/v1/cluster/partitions?topic=cdc_shop-postgres_orders');
      return partitions.reduce((rows, partition) => rows + partition.high_watermark, 0);
    }

    const page = await suite.open(t, '/connectors');
    await confirm(
      await preview(page, 'Create connector', {
        Name: 'shop',
        Database: database.urlOf('app'),
        Tables: 'public.orders',
      }),
    );
    await link(page, 'diagnosis').click();
    await shows(page, /ALTER (ROLE|USER)/);
    await assertAccessible(page);
    for (const statement of await page.locator('.command code').allInnerTexts()) database.sql(statement);

    await confirm(await preview(page, 'Restart'));
    await link(page, 'Progress').click();
    await shows(page, 'streaming');
    await until('the table is copied', async () => (await storedRows()) === 1_234);
    await assertAccessible(page);
    await page.emulateMedia({ colorScheme: 'dark' });
    await assertAccessible(page);

    await link(page, 'Verification').click();
    await confirm(await preview(page, 'Verify', {}));
    await rowsOf(page, 'Tables').filter({ hasText: 'equal' }).filter({ hasText: '1,234' }).waitFor();
    await assertAccessible(page);
    await link(page, 'Progress').click();

    await confirm(await preview(page, 'Copy again', {}));
    await until('the table is copied again', async () => (await storedRows()) === 2_468);
    // The counters begin again with a restart, and the first copy can have ended before it.
    await shows(page, /^(1,234|2,468)$/);
    await confirm(await preview(page, 'Pause'));
    await button(page, 'Resume').waitFor();
    await confirm(await preview(page, 'Delete', {}), 'shop');
    await assert.rejects(connector(), /UNKNOWN_CONNECTOR/);
  });
});
