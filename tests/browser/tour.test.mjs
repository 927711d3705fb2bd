// A student's first visit in a real Chromium: the tour, and the navigation. tests/browser/run starts this.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe } from 'node:test';

import { SIZES, WORK, assertAccessible, check, schemesFor, withPage } from './pages.mjs';

// For each scene: the right choice, and what the nodes have learned at its end.
const SCENES = [
  [1, 'red red red'], [1, 'blue blue blue'], [2, 'red blue'], [0, 'red red red'], [0, 'blue'], [1, 'red blue'],
  [2, 'red red'], [0, 'red red'], [1, 'blue blue blue'], [0, ''],
];

async function follow(page, link) {
  await Promise.all([page.waitForEvent('load'), link.click()]);
}

const visit = (page, name) => follow(page, page.getByRole('link', { name }).first());

async function playTour(page, inspect) {
  for (const [at, [right, learned]] of SCENES.entries()) {
    await inspect(`${at + 1}-question`);
    await follow(page, page.locator('.caption .button').nth(1));
    assert.match(await page.locator('.verdict').textContent(), right === 1 ? /^Right/ : /^Not quite/);
    assert.equal(await page.locator('.verdict.bad').count(), 0);
    await page.locator('.beats button').last().click();
    assert.equal((await page.locator('.picture:visible .knows .value').allTextContents()).join(' '), learned);
    await inspect(`${at + 1}-result`);
    await visit(page, 'Next:');
  }
  await page.getByRole('heading', { name: 'What to try next' }).waitFor();
  await inspect('end');
}

describe('the tour', () => {
  for (const [nth, width] of [1440, 390].entries()) {
    for (const colorScheme of schemesFor(nth)) {
      const options = { path: '/', viewport: { width, height: 844 }, colorScheme };
      check(`tour: offered once, and played to its end: ${width}, ${colorScheme}`, () => withPage(0, options, async (page) => {
        const inspect = async (name) => {
          const path = join(WORK, `tour-${width}-${colorScheme}-${name}.png`);
          await page.screenshot({ path, fullPage: name !== '0-offer', animations: 'disabled' });
          await assertAccessible(page);
        };
        await inspect('0-offer');
        await visit(page, 'Take the five-minute tour');
        await playTour(page, inspect);
        await visit(page, 'Race two proposers');
        assert.equal(await page.locator('#welcome').isVisible(), false);
      }));
    }
  }

  for (const [chapter, scenes, labels, view] of [
    ['Bully', 3, 'Election,OK,I won', 'bully'],
    ['Blackboards', 6, 'Forward,Accept,Accepted', 'board'],
  ]) {
    check(`tour: the chapter ${chapter} leads to its view`, () => withPage(0, { viewport: SIZES.phone }, async (page) => {
      await visit(page, 'Tour');
      await visit(page, chapter);
      for (let scene = 1; scene <= scenes; scene += 1) {
        await follow(page, page.locator('.caption .button').first());
        if (scene === 1) {
          assert.equal([...new Set(await page.locator('.wire text').allTextContents())].join(), labels);
          await page.locator('.beats button').last().click();
          await assertAccessible(page);
        }
        await visit(page, 'Next:');
      }
      assert.equal(await page.locator('.exhibits a').first().getAttribute('href'), `/stage?show=${view}`);
    }));
  }

  check('tour: without scripts', () =>
    withPage(0, { path: '/tour', javaScriptEnabled: false }, (page) => playTour(page, () => {})));

  check('tour: a result plays by itself, and its bug opens in the explorer of the same node', () => withPage(1, {}, async (page) => {
    await page.clock.install();
    await page.goto(new URL('/tour?scene=3&answer=3', page.url()).href);
    await page.clock.runFor(10_000);
    await page.locator('.picture:visible').getByText('The nodes disagree').waitFor();
    await visit(page, 'Open this bug in the explorer');
    await page.getByRole('heading', { name: 'Half counts as a majority' }).waitFor();
    for (const name of ['Museum', 'Store', 'Stage', 'Explorer', 'Tour']) {
      await visit(page, name);
      assert.deepEqual(await page.locator('.top nav a').allTextContents(), ['Tour', 'Stage', 'Explorer', 'Museum', 'Store', 'Guide']);
      assert.equal(await page.locator('.top [aria-current="true"]').textContent(), name);
    }
  }));
});
