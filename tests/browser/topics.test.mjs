// The views of the topics in a real Chromium. Each scenario runs on one size of lab; with BROWSER_ALL_SIZES=1, on all.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { Cluster } from './cluster.mjs';
import { WORK, assertAccessible, browser, check, cluster } from './pages.mjs';

const TOPICS = ['bully', 'board', 'eventual', 'log', 'quorum', 'mutex'];

/** Visits every step, and returns those at which the frame, the diagram, its text and the faults disagree. */
const disagreements = (page) => page.evaluate(() => {
  const all = (selector) => [...document.querySelectorAll(selector)];
  const slider = document.getElementById('position');
  return all('.events li').flatMap((sentence, at) => {
    slider.value = at;
    slider.dispatchEvent(new Event('input'));
    const faults = all('[data-moment="faults"] li').map((item) => item.textContent).find((text) => text.startsWith('Down'));
    const agrees = sentence.textContent.startsWith(all('#past .what')[0].textContent)
      && all('#run .now')[0].dataset.step === `${at}`
      && `${faults?.match(/\d+/g) ?? []}` === `${all('#past .is-down').map((node) => node.dataset.key)}`;
    return agrees ? [] : [at];
  });
});

async function play(page, button, count) {
  const name = await button.getAttribute('value');
  await button.click();
  await page.locator('#stage[aria-busy="false"]').waitFor();
  assert.deepEqual(await page.locator('#said.bad').allTextContents(), []);
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    assert.deepEqual(await disagreements(page), [], name);
    assert.equal(await page.locator('#past .texts:visible').count(), count);
    assert.equal(await page.locator('#ending').textContent(), await page.locator('#past .what').textContent());
    await page.locator('#stage').screenshot({ path: join(WORK, `${name}-${count}-${width}.png`), animations: 'disabled' });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  }
}

for (const [index, count] of [5, 3, 8].entries()) {
  check(`topics: scenarios on ${count} nodes`, async () => {
    const lab = count === cluster.ports.length ? cluster : await Cluster.start(count);
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    try {
      for (const topic of TOPICS) {
        await page.goto(lab.url(0, `/stage?show=${topic}`));
        await page.locator('#player:visible').waitFor();
        const buttons = await page.locator('.scenarios button').all();
        assert.ok(buttons.length >= 2);
        for (const button of buttons.filter((_, at) => process.env.BROWSER_ALL_SIZES || at === index)) await play(page, button, count);
        if (index === 0) await assertAccessible(page);
      }
    } finally {
      await page.close();
      if (lab !== cluster) await lab.stop();
    }
  });
}

check('topics: a post at a cut-off node stays on its own board until the partition heals', async () => {
  const page = await browser.newPage();
  const [, node] = cluster.ports;
  const boards = page.locator('.frame:visible .node').filter({ hasText: '<b>alone' });
  await page.goto(cluster.url(0, '/stage?show=eventual'));
  await page.getByRole('button', { name: `Cut off ${node}` }).click();
  await page.getByText(`${node} is cut off.`).waitFor();
  await page.getByLabel(`New post at ${node}`).fill('<b>alone');
  await page.getByRole('button', { name: `Post at ${node}` }).click();
  assert.equal(await boards.getAttribute('data-key'), `${node}`);
  await page.screenshot({ path: join(WORK, 'eventual-now.png') });
  await page.locator('#stage').getByRole('button', { name: 'Heal', exact: true }).click();
  await boards.nth(cluster.ports.length - 1).waitFor();
  await page.close();
});
