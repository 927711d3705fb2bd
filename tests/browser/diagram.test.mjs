// The file that `diagram race.html` writes, in a real Chromium. tests/pictures.rs keeps the recorded one up to date.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';

const WORK = process.env.BROWSER_WORK;
const require = createRequire(join(WORK, 'index.js'));
const { chromium } = require('playwright-core');
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

const NAME = 'a written diagram opens at its first step, and keeps names, cells and sentence in view';

test(NAME, { skip: !new RegExp(process.env.BROWSER_MATCH ?? '').test(NAME) }, async (context) => {
  const launch = (executablePath) => chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-gpu'] });
  const browser = await launch('chromium').catch(() => launch('/usr/bin/chromium'));
  context.after(() => browser.close());
  for (const [colorScheme, width] of [['light', 1280], ['dark', 390]]) {
    const page = await browser.newPage({ colorScheme, viewport: { width, height: 720 } });
    await page.goto(new URL('../traces/B_wins.html', import.meta.url).href);
    const step = () => page.locator('section:visible').innerText();
    assert.match(await step(), /^Step 1 of.*A client calls 8000 to propose 'red'/s);
    assert.equal(await page.locator('.r:not(.later)').count(), 1);
    await page.click('#next');
    assert.equal(await page.locator('.changed:visible').innerText(), '1.8000');
    await page.click('#back');
    assert.match(await step(), /^Step 1 of/);

    await page.keyboard.press('End');
    assert.ok(await page.locator('.diagram').evaluate((diagram) => diagram.scrollTop > 0));
    const box = (selector) => page.locator(selector).boundingBox();
    const [frame, names, row] = await Promise.all(['.diagram', 'svg:nth-child(2)', '.now'].map(box));
    assert.ok(Math.abs(names.y - frame.y) < 1, 'the names stay at the top');
    assert.ok(row.y >= names.y + names.height && row.y < frame.y + frame.height, 'the current row is in view');

    const gates = await page.locator('.r .gate').evaluateAll((all) => all.map((gate) => gate.getBBox()).map(({ x, y }) => [x, y]));
    const near = ([x, y]) => gates.filter((other) => Math.hypot(other[0] - x, other[1] - y) < 16).length;
    assert.ok(gates.length >= 3 && gates.every((gate) => near(gate) === 1), 'held messages are apart');

    await page.locator('.r', { hasText: 'Accept 2.8001' }).first().click();
    assert.match(await step(), /had to adopt 'red' instead of 'blue'/);
    const legend = await box('svg:last-child');
    assert.ok(Math.abs(legend.y + legend.height - frame.y - frame.height) < 2, 'the legend stays at the bottom');
    await page.screenshot({ path: join(WORK, `diagram-${colorScheme}.png`) });
    await page.evaluate(axe);
    assert.deepEqual(await page.evaluate(async () => (await window.axe.run()).violations.map(({ id }) => id)), []);
  }
});
