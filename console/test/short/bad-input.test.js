import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { describe, test } from 'node:test';
import { button, confirm, field, goTo, preview, rowsOf, shows } from '../harness/browser.js';
import { useCluster } from '../harness/suite.js';

const MARKUP = '<img src=x onerror=alert(1)><script>alert(2)</script>';
const CONTROLS = 'a\u0085\u001b[31m\u202egnp.exe';
const ESCAPED_CONTROLS = 'a\\u0085\\u001b[31m\\u202egnp.exe';
const FORMULA = '=1+1,"x"';
const INVALID_UTF8 = Buffer.from([0xff, 0xfe, 0x00, 0x41]).toString('base64');

async function downloaded(page, label) {
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, label).click()]);
  return readFile(await download.path());
}

describe('bad input', () => {
  const suite = useCluster(() => ({ nodes: 1 }));

  test('markup, control characters, formulas and invalid UTF-8 stay text, in the page and in exports', async (t) => {
    await suite.cluster.createTopic('hostile');
    await suite.cluster.publish('hostile', [
      ...[MARKUP, CONTROLS, FORMULA].map((text) => ({
        key: text,
        value: text,
        headers: [{ key: text, value: text }],
      })),
      {
        key_base64: INVALID_UTF8,
        value_base64: INVALID_UTF8,
        headers: [{ key: 'bytes', value_base64: INVALID_UTF8 }],
      },
      { value: 'a\0b' },
      { value: '{"id":12345678901234567890123,"<b>":"\\"}"}' },
    ]);
    const page = await suite.open(t, '/topics/hostile?from=oldest');
    await shows(page, '6 records shown');

    for (const [offset, text] of [MARKUP, ESCAPED_CONTROLS, FORMULA, 'ff fe 00 41'].entries()) {
      const row = rowsOf(page, 'Records').nth(offset);
      assert.deepEqual(await row.locator('code').allInnerTexts(), [text, text]);
      await row.getByRole('link').click();
      await rowsOf(page, 'Headers').filter({ hasText: text }).waitFor();
      assert.ok((await page.getByRole('group', { name: 'Value' }).innerText()).includes(text));
      assert.equal(await page.locator('main img, main script').count(), 0);
      await button(page, 'Close').click();
    }

    const csv = String(await downloaded(page, 'CSV'));
    assert.ok(csv.includes(`,"'=1+1,""x""",,"'=1+1,""x""",`), csv);
    assert.doesNotMatch(csv, /[\0\x1b\u202e]/);
    const lines = String(await downloaded(page, 'JSON'))
      .trim()
      .split('\n');
    assert.doesNotMatch(lines.join(), /[\0\x1b\u202e]/);
    assert.deepEqual(
      lines
        .slice(0, 4)
        .map(JSON.parse)
        .map((record) => record.value ?? record.value_base64),
      [MARKUP, CONTROLS, FORMULA, INVALID_UTF8],
    );

    await rowsOf(page, 'Records').last().getByRole('link').click();
    assert.equal(
      await page.getByRole('group', { name: 'Value' }).innerText(),
      '{\n  "id": 12345678901234567890123,\n  "<b>": "\\"}"\n}',
    );
  });

  test('markup in a name, an error and a message id stays text', async (t) => {
    await suite.cluster.createTopic('named');
    await suite.cluster.publish('named', [{ value: 'x', message_id: `a/b?${MARKUP}` }]);
    await suite.cluster.call('PUT', '/broker/services/mail/instances/mail-1', {
      version: '1.0.0',
      error: MARKUP,
      lease_ms: 600_000,
    });
    const page = await suite.open(t, `/groups/${encodeURIComponent(MARKUP + CONTROLS)}`);
    await shows(page, 'UNKNOWN_GROUP');
    assert.equal(await page.getByRole('heading', { level: 1 }).innerText(), MARKUP + ESCAPED_CONTROLS);

    await goTo(page, '/services/mail');
    await rowsOf(page, 'Instances').filter({ hasText: MARKUP }).waitFor();
    await goTo(page, `/trace?message=${encodeURIComponent(`a/b?${MARKUP}`)}`);
    await shows(page, 'named/0/0');
  });

  test('a record of 8 MiB is shown in part and downloaded in full', async (t) => {
    const value = `${'0123456789abcdef'.repeat((8 << 20) / 16 - 1)}the end`;
    await suite.cluster.createTopic('large', 1, { max_record_bytes: String(8 << 20) });
    await suite.cluster.runWithInput(value, 'produce', 'large');
    const page = await suite.open(t, '/topics/large');
    await rowsOf(page, 'Records').filter({ hasText: '8 MiB' }).getByRole('link').click();
    await shows(page, 'First 64 KiB of 8 MiB');
    assert.ok(String(await downloaded(page, 'Download')) === value, 'the download differs from the record');
  });

  test('an invalid filter is explained', async (t) => {
    await suite.cluster.createTopic('filtered');
    const page = await suite.open(t, '/topics/filtered?filter=message.total+%3E');
    assert.match(await page.getByRole('alert').innerText(), /filter/i);
  });

  test('a wrong clock is reported, and does not change ages', async (t) => {
    await suite.cluster.createTopic('timed');
    await suite.cluster.publish('timed', [{ value: 'x', timestamp_ms: Date.now() - 600_000 }]);
    const page = await suite.open(t, '/trace');
    await page.clock.setSystemTime(Date.now() + 3 * 3_600_000);
    await page.goto('/console/topics/timed?record=0-0');
    await shows(page, 'The clock of this computer is 3 h ahead of');
    await shows(page, '10 min ago');
  });

  test('a change that someone else has overtaken is not sent', async (t) => {
    await suite.cluster.createTopic('shared');
    const retention = async () => (await suite.cluster.get('/v1/topics/shared')).config.retention_ms;
    const tabs = await Promise.all([0, 1].map(() => suite.open(t, '/topics/shared/settings?q=retention_ms')));
    const dialogs = [];
    for (const [index, page] of tabs.entries()) {
      await field(page, 'Filter settings').waitFor();
      dialogs.push(await preview(page, 'Change', { Value: `${(index + 1) * 3_600_000}` }));
    }

    await confirm(dialogs[0]);
    await dialogs[1].getByLabel('name of the cluster').fill('dev');
    await button(dialogs[1], 'Change').click();
    await shows(tabs[1], 'Someone else has changed this');
    assert.match(await dialogs[1].innerText(), /Now\s+3600000/);
    assert.equal(await retention(), '3600000');

    await confirm(dialogs[1]);
    assert.equal(await retention(), '7200000');
  });
});
