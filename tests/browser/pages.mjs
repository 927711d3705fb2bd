// A browser and a cluster for the tests of one file, and what they need to open and judge a node's pages.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { Cluster } from './cluster.mjs';

export const WORK = process.env.BROWSER_WORK;
const require = createRequire(join(WORK, 'index.js'));
const { chromium } = require('playwright-core');
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

const FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];
export const PATIENCE_MS = 30_000;
export const DESKTOP = { width: 1280, height: 900 };
export const SIZES = {
  phone: { width: 390, height: 844 },
  projector: { width: 1280, height: 720 },
  desktop: { width: 1920, height: 1080 },
};

/** The colour schemes in which to test the nth size: one in turn, or both with SYNOD_TEST_FULL. */
export const schemesFor = (nth) =>
  ['dark', 'light'].filter((_, at) => 'SYNOD_TEST_FULL' in process.env || at === nth % 2);

export let browser;
export let cluster;

before(async () => {
  [browser, cluster] = await Promise.all([
    chromium.launch({ executablePath: 'chromium', args: FLAGS }).catch(() =>
      chromium.launch({ executablePath: '/usr/bin/chromium', args: FLAGS })),
    Cluster.start(5),
  ]);
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/** A test, if it was asked for. */
export function check(name, run) {
  const match = process.env.BROWSER_MATCH;
  test(name, { skip: Boolean(match) && !new RegExp(match).test(name) }, run);
}

/** Opens a page of a node, the boards unless `path` is given; whatever it complains of while it is open fails the test. */
export async function withPage(node, options, run) {
  const { path = '/boards', expected = [], ...context } = options;
  const opened = await browser.newContext({ viewport: DESKTOP, ...context });
  try {
    const page = await opened.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    const complaints = [];
    page.on('console', (said) => {
      if (said.type() === 'error' || said.type() === 'warning') complaints.push(said.text());
    });
    page.on('pageerror', (error) => complaints.push(error.message));
    page.on('dialog', (dialog) => {
      complaints.push(`a dialog: ${dialog.message()}`);
      dialog.dismiss();
    });
    await page.goto(cluster.url(node, path));
    if (context.javaScriptEnabled !== false) await page.locator('#live.on').waitFor();
    await run(page);
    const unexpected = complaints.filter((text) => !expected.some((pattern) => pattern.test(text)));
    assert.deepEqual(unexpected, []);
  } finally {
    await opened.close();
  }
}

/** Fails if axe finds a fault, or if the page is wider than its window. */
export async function assertAccessible(page) {
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ['violations'] }));
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`), []);
  const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
  assert.ok(wide <= 0, `${page.url()} is ${wide} px wider than its window`);
}
