import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import {
  assertAccessible,
  button,
  confirm,
  field,
  goTo,
  preview,
  rowsOf,
  shows,
} from '../harness/browser.js';
import { useCluster } from '../harness/suite.js';
import { until } from '../harness/until.js';

const LAPTOP = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };

const base64 = (hex) => Buffer.from(hex.replaceAll(' ', ''), 'hex').toString('base64');
const valueShown = (page) => page.getByRole('group', { name: 'Value' }).innerText();

/** The texts of a column, without line breaks. */
function column(page, table, title) {
  return page.getByRole('table', { name: table, exact: true }).evaluate(({ tHead, tBodies }, title) => {
    const index = [...tHead.rows[0].cells].findIndex((cell) => cell.textContent === title);
    // biome-ignore lint/performance/useDomNodeTextContent: the test is about the text that is rendered
    return [...tBodies[0].rows].map((row) => row.cells[index].innerText.replace(/\s+/g, ' ').trim());
  }, title);
}

/** The elements that reach beyond the visible part of their table, or beyond the window. */
function cutOff(page, selector) {
  return page.locator(selector).evaluateAll((elements) =>
    elements
      .filter((element) => {
        const { left, right } = element.getBoundingClientRect();
        const table = element.closest('.grid').getBoundingClientRect();
        return left < table.left || right > Math.min(table.right, innerWidth);
      })
      .map((element) => element.textContent),
  );
}

describe('the display of data', () => {
  let archive;
  const suite = useCluster(async () => {
    archive = await mkdtemp(join(tmpdir(), 'flotilla-console-archive-'));
    return { nodes: 1, settings: { 'archive.url': archive, 'archive.interval_ms': 500 } };
  });
  after(() => rm(archive, { recursive: true }));

  test('binary data is hexadecimal, even if it is valid UTF-8', async (t) => {
    const cases = [
      ['08 01 12 02 6f 6b', 'bytes'],
      ['08 96 01 12 02 6f 6b', 'bytes'],
      ['08 01 10 02', 'bytes'],
      ['0a 09 61 62 63 64 65 66 67 68 69', 'bytes'],
      ['00 00 00 00 07 06 5a 6f 65', 'not decoded Confluent schema 7'],
      ['00 00 01 86 a1 02', 'not decoded Confluent schema 100001'],
      ['00 00 00 00 01 02 02 41', 'not decoded Confluent schema 1 or int64 16908865'],
      ['ff ff ff fe', 'int32 -2'],
    ];
    const texts = ['two\nlines', '\nfirst line is empty', '\x1b[31mred'];
    await suite.cluster.createTopic('binary');
    await suite.cluster.publish('binary', [
      ...cases.map(([hex]) => ({ key_base64: base64('00 00 00 00 00 00 00 37'), value_base64: base64(hex) })),
      ...texts.map((value) => ({ key_base64: base64('7f ff ff ff ff ff ff ff'), value })),
    ]);
    const page = await suite.open(t, '/topics/binary?from=oldest', {
      permissions: ['clipboard-read', 'clipboard-write'],
    });
    await shows(page, '11 records shown');
    assert.deepEqual(await column(page, 'Records', 'Value'), [
      ...cases.map(([hex, label]) => `${label} ${hex}`),
      'two\\nlines',
      '\\nfirst line is empty',
      '\\u001b[31mred',
    ]);
    assert.deepEqual(
      [...new Set(await column(page, 'Records', 'Key'))],
      ['int64 55 00 00 00 00 00 00 00 37', 'int64 9223372036854775807 7f ff ff ff ff ff ff ff'],
    );

    await rowsOf(page, 'Records').nth(4).getByRole('link').click();
    await shows(page, 'with the schema id 7');
    assert.match(await valueShown(page), /^00000000 {2}00 00 00 00 07 06 5a 6f 65/);
    await page.getByRole('dialog').getByText('int64 55').waitFor();
    await assertAccessible(page);
    await button(page, 'Copy as base64').click();
    assert.equal(await page.evaluate(() => navigator.clipboard.readText()), base64(cases[4][0]));
  });

  test('escapes in JSON are shown as characters, except in the stored text', async (t) => {
    const stored = String.raw`{"id":12345678901234567890,"name":"Zo\u00eb \ud83d\ude00"}`;
    const unchanged = [String.raw`{"name":"\\u00eb \u0022 \u000a \u202e \ud83d"}`, String.raw`C:\u00eb`];
    const cutBySearch = String.raw`{"name":"Zo\u00EB","notes":"${'x'.repeat(20_000)}"}`;
    await suite.cluster.createTopic('escaped');
    await suite.cluster.publish(
      'escaped',
      [stored, ...unchanged, cutBySearch].map((value) => ({ value })),
    );
    const page = await suite.open(t, '/topics/escaped?from=oldest&columns=id,name');
    await shows(page, '4 records shown');
    const values = await column(page, 'Records', 'Value');
    assert.deepEqual(values.slice(0, 3), ['{"id":12345678901234567890,"name":"Zoë 😀"}', ...unchanged]);
    assert.match(values[3], /^\{"name":"Zoë"/);
    assert.equal((await column(page, 'Records', '.name'))[0], '"Zoë 😀"');
    assert.equal((await column(page, 'Records', '.id'))[0], '12345678901234567890');

    await rowsOf(page, 'Records').first().getByRole('link').click();
    assert.equal(await valueShown(page), '{\n  "id": 12345678901234567890,\n  "name": "Zoë 😀"\n}');
    await page.getByRole('dialog').getByText('Text', { exact: true }).click();
    assert.equal(await valueShown(page), stored);

    await goTo(page, '/topics/escaped?from=live&text=Zoë');
    await shows(page, 'Waiting for records');
    await until('the tail shows the record', async () => {
      await suite.cluster.publish('escaped', [{ value: stored }]);
      return !(await page.getByText('Waiting for records').isVisible());
    });
  });

  test('the form publishes an empty value, and a tombstone with a key', async (t) => {
    await suite.cluster.createTopic('prices');
    const page = await suite.open(t, '/topics/prices?from=oldest');
    await confirm(await preview(page, 'Publish record', { Key: 'apple' }));

    await button(page, 'Publish record').click();
    const dialog = page.locator('dialog.box');
    await field(dialog, 'Value').fill('not sent');
    await dialog.getByLabel('Tombstone').check();
    await button(dialog, 'Preview').click();
    assert.match(await dialog.getByRole('alert').innerText(), /tombstone needs a key/);
    await field(dialog, 'Key').fill('apple');
    await button(dialog, 'Preview').click();
    await shows(page, 'deletes the earlier records');
    await confirm(dialog);

    const { records } = await suite.cluster.get('/v1/topics/prices/records');
    assert.deepEqual(
      records.map((record) => record.value ?? null),
      ['', null],
    );
    await shows(page, '2 records shown');
    assert.deepEqual((await column(page, 'Records', 'Value')).sort(), ['empty', 'tombstone']);
  });

  test('a topic says which records are only in the archive, even after tiering is turned off', async (t) => {
    const { cluster } = suite;
    await cluster.createTopic('tiered', 1, { local_retention_ms: '0' });
    await cluster.publish('tiered', Array(59).fill({ value: 'x' }));
    await until('the records have left the disk', async () => {
      const { partitions } = await cluster.get('/v1/archive?topic=tiered');
      return partitions[0]?.local_start_offset === 59;
    });
    const page = await suite.open(t, '/topics?q=tiered');
    await shows(page, '+ archive');
    assert.deepEqual(await column(page, 'Topics', 'Policy'), ['keep 7 d 0 s on disk']);
    await goTo(page, '/topics/tiered');
    await shows(page, /on disk · 59 records only in the archive/);

    await cluster.call('PATCH', '/v1/topics/tiered', { config: { local_retention_ms: null } });
    await page.goto('/console/topics?q=tiered');
    await shows(page, '+ archive');
    assert.deepEqual(await column(page, 'Topics', 'Policy'), ['keep 7 d']);
  });

  test('a policy is marked as loading, and is read again after a failure', async (t) => {
    await suite.cluster.createTopic('late');
    const page = await suite.open(t, '/trace');
    await page.clock.install();
    let fail;
    const failure = new Promise((resolve) => (fail = resolve));
    await page.route('**/v1/topics/late', (route) => failure.then(() => route.fulfill({ status: 503 })));
    await goTo(page, '/topics?q=late');
    await shows(page, 'loading…');
    fail();
    await until('the request has failed', async () => (await column(page, 'Topics', 'Policy'))[0] === '–');
    await page.unrouteAll();
    await page.clock.fastForward(10_000);
    await shows(page, 'keep 7 d');
  });

  test('a group counts partitions without a committed offset', async (t) => {
    const { cluster } = suite;
    await cluster.createTopic('tasks', 2);
    await cluster.publish(
      'tasks',
      Array.from({ length: 20 }, (_, index) => ({ value: 'x', partition: index < 4 ? 0 : 1 })),
    );
    await cluster.call('PUT', '/v1/groups/workers/offsets', {
      offsets: [{ topic: 'tasks', partition: 0, offset: 1 }],
    });
    const page = await suite.open(t, '/groups?q=workers');
    await page.getByRole('cell', { name: '19', exact: true }).waitFor();
    await goTo(page, '/groups/workers');
    await shows(page, 'Committed offset');
    assert.deepEqual(await column(page, 'Partitions', 'Lag'), ['16', '3']);

    const reset = await preview(page, 'Reset offsets', { 'Continue at': 'latest' });
    assert.match(await reset.innerText(), /skips 19 records of tasks/);
    await button(reset, 'Close').click();
    const deletion = await preview(page, 'Delete');
    assert.match(await deletion.innerText(), /deletes 1 committed offset\./);

    const group = await cluster.get('/v1/groups/workers');
    group.partitions[1].lag = null;
    await page.route('**/v1/groups/workers', (route) => route.fulfill({ json: group }));
    await page.reload();
    await shows(page, '≥ 3');
  });

  test('long names push neither columns nor buttons out of view', async (t) => {
    const { cluster } = suite;
    const name = `${'payments.settlement.'.repeat(5)}v1`;
    await cluster.createTopic(name, 1, { retention_bytes: String(100 * 2 ** 30) });
    await cluster.publish(name, [{ value: 'x' }]);
    await cluster.call('PUT', `/v1/groups/${name}/offsets`, {
      offsets: [{ topic: name, partition: 0, offset: 0 }],
    });
    await cluster.call('POST', '/v1/subscriptions', {
      name: name.slice(0, 60),
      topic: name,
      endpoint: `${cluster.url}/${name}`,
    });
    await cluster.call('POST', `/scheduled/${name}`, {}, { 'X-KB-ScheduledMinutes': '90' });
    await cluster.call('PATCH', '/v1/access/rules', {
      grant: [`key:${name.slice(0, 60)} consume topic:${name}`],
    });
    await cluster.call('PATCH', `/v1/quotas/key:${name.slice(0, 60)}`, { limits: { stored_bytes: 2 ** 30 } });

    const page = await suite.open(t, '/trace', { viewport: LAPTOP });
    for (const [path, text = name] of [
      [''],
      ['/topics', '100 GiB'],
      ['/nodes'],
      ['/groups'],
      [`/groups/${name}`, 'Committed offset'],
      [`/topics/${name}/traffic`, 'Oldest waiting'],
      [`/topics/${name}/settings`, 'retention_ms'],
      ['/subscriptions'],
      ['/scheduled'],
      ['/access'],
      ['/access/quotas', 'Show use'],
      ['/audit'],
    ]) {
      await page.setViewportSize(LAPTOP);
      await goTo(page, path);
      await page.locator('.grid').getByText(text).first().waitFor();
      await shows(page, text);
      assert.deepEqual(await cutOff(page, '.grid th'), [], path);
      await page.setViewportSize(PHONE);
      assert.deepEqual(await cutOff(page, '.grid td button'), [], path);
    }
  });
});
