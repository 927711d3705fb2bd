// Records the README's animation of a race. Needs ImageMagick, and what `tests/browser/run --install` installs:
//
//   SYNOD=target/debug/synod node tests/browser/animate.mjs

import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

import { Cluster } from './cluster.mjs';

const WORK = resolve(process.env.CARGO_TARGET_DIR ?? 'target', 'browser');
const { chromium } = createRequire(`${WORK}/index.js`)('playwright-core');

const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] });
const cluster = await Cluster.start(5, 8000);
try {
  const page = await browser.newPage({ viewport: { width: 1200, height: 720 }, reducedMotion: 'reduce' });
  await page.goto(cluster.url(0));
  await page.getByRole('button', { name: 'B wins', exact: true }).click();
  await page.locator('#stage[aria-busy="false"]').waitFor();
  const [steps, frames] = [await page.locator('#run template').count(), []];
  for (let step = 0; step < steps; step += 1) {
    await page.locator('#position').fill(`${step}`);
    const path = `${WORK}/animation-${step}.png`;
    await page.locator('#stage').screenshot({ path });
    const hundredths = await page.locator('#past .turning-point').count() ? '330' : '200';
    frames.push('-delay', step + 1 === steps ? '400' : hundredths, path);
  }
  const options = '+dither +remap -loop 0 -layers Optimize'.split(' ');
  execFileSync('convert', [...frames, ...options, 'tests/traces/race.gif']);
} finally {
  await browser.close();
  await cluster.stop();
}
