import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { chromium } from 'playwright-core';
import { LIMIT_MS } from './until.js';

export const WIDE = { width: 1360, height: 900 };
export const NARROW = { width: 360, height: 740 };

const AXE = await readFile(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export function launchBrowser() {
  return chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: [
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-quic',
      '--disable-sync',
    ],
  });
}

/** Opens a tab with an empty cache and empty storage. Addresses are relative to the console of the cluster. */
export async function newTab(browser, cluster, options = {}) {
  const context = await browser.newContext({
    baseURL: cluster.origin,
    viewport: WIDE,
    timezoneId: 'Europe/Berlin',
    ...options,
  });
  context.setDefaultTimeout(LIMIT_MS);
  return context.newPage();
}

/** A tab for one test. The test fails if the page throws, violates its security policy, or calls another origin. */
export async function watchedTab(test, browser, cluster, { otherOrigin, ...options } = {}) {
  const page = await newTab(browser, cluster, options);
  const faults = [];
  page.on('pageerror', (error) => faults.push(error.stack));
  page.on('dialog', (dialog) => faults.push(`a script opened a dialog: ${dialog.message()}`));
  page.on('console', (message) => {
    // The browser logs each error status, also those that the console handles.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      faults.push(message.text());
  });
  page.on('request', (request) => {
    if (![cluster.origin, otherOrigin].includes(new URL(request.url()).origin))
      faults.push(`requested ${request.url()}`);
  });
  test.after(async () => {
    await page.context().close();
    assert.deepEqual(faults, []);
  });
  return page;
}

/** Opens another page as a link does, which is much faster than loading the document again. */
export function goTo(page, path) {
  return page.evaluate((path) => {
    history.pushState(null, '', `/console${path}`);
    dispatchEvent(new PopStateEvent('popstate'));
  }, path);
}

/** Waits until the page has its data and shows `text`. */
export async function shows(page, text) {
  await page.locator('main, dialog').getByText(text).filter({ visible: true }).first().waitFor();
  await page.waitForFunction(() => !document.querySelector('.loading'));
}

/** Checks the page against all rules of axe for WCAG 2.2 AA, and its best practices. */
export async function assertAccessible(page, rules) {
  if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(AXE);
  const runOnly = rules ?? ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
  const violations = await page.evaluate(async (runOnly) => {
    const result = await axe.run({ runOnly, resultTypes: ['violations'], preload: false });
    return result.violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
  }, runOnly);
  assert.deepEqual(violations, [], `${page.url()}\n${violations.join('\n')}`);
}

export const button = (scope, name) => scope.getByRole('button', { name, exact: true });
export const link = (scope, name) => scope.getByRole('link', { name, exact: true });
export const field = (scope, label) => scope.getByLabel(label, { exact: true });
export const rowsOf = (scope, table) =>
  scope.getByRole('table', { name: table, exact: true }).locator('tbody tr');

/** Begins a change, fills its form, and returns the dialog with its preview. */
export async function preview(page, verb, values) {
  await button(page, verb).last().click();
  const dialog = page.locator('dialog.box');
  for (const [label, value] of Object.entries(values ?? {})) {
    const control = field(dialog, label);
    if (await control.evaluate((element) => element.tagName === 'SELECT')) await control.selectOption(value);
    else await control.fill(value);
  }
  if (values) await button(dialog, 'Preview').click();
  await dialog.getByText('Show as curl').or(dialog.getByRole('alert')).waitFor();
  return dialog;
}

/** Confirms a preview, and waits until the change is made. */
export async function confirm(dialog, typedName) {
  assert.deepEqual(await dialog.getByRole('alert').allInnerTexts(), []);
  const cluster = dialog.getByLabel('name of the cluster');
  if (await cluster.count()) await cluster.fill('dev');
  if (typedName) await dialog.getByLabel('to confirm').fill(typedName);
  await dialog.locator('form:not([hidden]) button').last().click();
  await dialog.waitFor({ state: 'detached' });
}
