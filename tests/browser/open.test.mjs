// Each page opens in a real Chromium: its files load, and its scripts run without an error. tests/browser/run starts this.

import assert from 'node:assert/strict';

import { check, cluster, withPage } from './pages.mjs';

const VIEWS = ['replication', 'bully', 'board', 'eventual', 'log', 'quorum', 'mutex'].map((view) => `/stage?show=${view}`);
const LIVE = ['/', ...VIEWS, '/dashboard', '/boards', '/keys', '/files', '/locks', '/services', '/overlays'];
const OTHERS = ['/tour', '/explore', '/museum', '/guide', '/guide/reference', '/RPC2'];

check('each page opens', () => withPage(0, { path: '/' }, async (page) => {
  const linked = new Set();
  for (const path of [...LIVE, ...OTHERS]) {
    const response = await page.goto(cluster.url(0, path));
    assert.equal(response.status(), 200, path);
    assert.notEqual(await page.title(), '', path);
    if (LIVE.includes(path)) await page.locator('#live.on').waitFor();
    if (path === '/explore') await page.locator('main[aria-busy="false"] .node').first().waitFor();
    const links = await page.locator('.top nav a').evaluateAll((all) => all.map((link) => link.pathname));
    links.forEach((link) => linked.add(link));
  }
  const opened = [...LIVE, ...OTHERS].map((path) => path.split('?')[0]);
  assert.deepEqual([...linked].filter((path) => !opened.includes(path)), [], 'the navigation has pages that were not opened');
}));
