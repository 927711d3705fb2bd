// The page of `synod explore` in a real Chromium. tests/browser/run starts this.

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { after, before, describe } from 'node:test';

import { PATIENCE_MS, SIZES, WORK, assertAccessible, browser, check, cluster, schemesFor } from './pages.mjs';

let program;
let url;
let page;

const idle = () => page.locator('main[aria-busy="false"]').waitFor();
const texts = (selector) => page.locator(selector).allTextContents();
const says = async (selector, pattern) => assert.match(await page.locator(selector).textContent(), pattern);
const decided = () => page.locator('.node:not(.is-down) .knows').evaluateAll(
  (rows) => rows.map((row) => (row.textContent ? `'${row.lastChild.textContent}'` : 'none')),
);
const unfold = () => page.locator('details').evaluateAll((all) => all.forEach((details) => { details.open = true; }));

async function shoot(name) {
  await page.evaluate(() => scrollTo(0, 0));
  await page.screenshot({ path: join(WORK, `explore-${name}.png`), fullPage: true });
}

/** Takes a screenshot and runs axe. */
async function inspect(name) {
  await shoot(name);
  await assertAccessible(page);
}

/** Clicks the buttons with these names. */
async function press(...names) {
  for (const name of names) {
    const [, target] = name.match(/^\w+ (800.*)/) ?? [];
    if (target) await page.click(`[data-flight="${target}"], [data-node="${target}"]`);
    await page.locator(`button[aria-label="${name}"], button:text-is("${name}")`).click();
    await idle();
  }
}

async function begin(protocol, nodes, mistake = '') {
  await page.selectOption('#protocol', protocol);
  await page.fill('#size', String(nodes));
  await page.selectOption('#mistake', mistake);
  await press('New run');
}

async function open(file) {
  const [chooser] = await Promise.all([page.waitForEvent('filechooser'), press('Open…')]);
  await chooser.setFiles(file);
  await idle();
}

/** Advances the page's clock until Play has ended. */
async function playToEnd() {
  while (await page.textContent('#play') === 'Pause') {
    await page.clock.fastForward(1200);
    await idle();
  }
}

/** A test on a new run of Paxos; an error of the page fails it, unless it is a refused action. */
function explore(name, options, run) {
  check(`explore: ${name}`, async () => {
    await fetch(`${url}act`, { method: 'POST', body: JSON.stringify({ action: 'new', protocol: 'paxos', nodes: 5 }) });
    page = await browser.newPage({ viewport: SIZES.projector, ...options });
    try {
      const complaints = [];
      page.setDefaultTimeout(PATIENCE_MS);
      page.on('pageerror', (error) => complaints.push(error.message));
      page.on('console', (said) => complaints.push(said.text()));
      await page.clock.install();
      await page.goto(url);
      await idle();
      await unfold();
      await run();
      assert.deepEqual(complaints.filter((text) => !/status of 400/.test(text)), []);
    } finally {
      await page.close();
    }
  });
}

async function messagesAndNodes() {
  await press('Call', 'Drop 8000 8001 Prepare 1.8000');
  await says('.message', /^3 messages/);
  await press('Duplicate 8000 8002 Prepare 1.8000', 'Delay 8000 8004 Prepare 1.8000', 'Deliver 8000 8002 Prepare 1.8000 #2');
  await says('#effects', /8002 sends Promise/);
  await press('Interrupt 8000 8003 Prepare 1.8000');
  await says('[data-node="8003"]', /down/);
  await press('Restart 8003', 'Deliver all');
  assert.deepEqual(await texts('.node dl > :first-child dd'), ['1.8000', 'none', '1.8000', 'none', 'none']);
  assert.deepEqual(await texts('.flight'), ['Prepare 1.8000 from 8000 to 8004, delayed']);
  await page.selectOption('#other', '8001');
  await press('Cut', 'Crash 8003', 'Timeout 8000', 'Deliver 8000 8002 Prepare 2.8000');
  assert.equal(await page.locator('#network .severed').count(), 1);
  assert.equal(await page.locator('.flight').count(), 4);
  assert.equal(await page.locator('#actions button').count(), 0);
  await page.locator('.flight').first().click();
}

async function timeAndBranches() {
  await press('Deliver all');
  assert.deepEqual(await decided(), ["'red'", 'none', "'red'", "'red'"]);
  await press('Heal', 'Tick 10 ms', 'Tick 100 ms', 'Run 500 ms', 'Wait until a node acts');
  await says('#where', /Step 18 of 18, at 3610 ms/);
  assert.deepEqual(await decided(), Array(4).fill("'red'"));
  await page.fill('#position', '1');
  await press('Undo', 'Redo', 'Crash 8000');
  await says('#where', /Step 2 of 2/);
  await press('Other branch: Prepare(1.8000) from 8000 to 8001 is lost.');
  await says('#where', /Step 2 of 18/);
}

async function searchAndMuseum(name) {
  await press('Find');
  await playToEnd();
  await says('#sentence', /receives Reject/);
  await page.getByRole('link', { name: 'Museum' }).click();
  await page.locator('.exhibits').last().waitFor();
  await inspect(`${name}-museum`);
  await page.getByRole('link', { name: 'A broken promise' }).click();
  await idle();
  await says('#background', /Paxos Made Simple/);
  await page.fill('#position', '12');
  await idle();
  await says('#checked', /violates.*8000 has learned 'red', and 8002 has learned 'blue'/);
  await inspect(`${name}-exhibit`);
  await press('Repeat without the mistake');
  await says('#checked', /invariants hold$/);
}

async function keyboardAndPlay() {
  await press('Call');
  await page.locator('.flight').first().dblclick();
  await idle();
  await says('#sentence', /8001 receives Prepare/);
  await page.locator('.flight').first().focus();
  for (const key of ['Enter', 'Escape', 'Enter', 'Enter', 'Enter', 'Enter', 'ArrowLeft', 'ArrowLeft', 'ArrowRight']) {
    await page.keyboard.press(key);
    await idle();
  }
  await says('#where', /Step 3 of 4/);
  await page.clock.pauseAt(Date.now() + 3_600_000);
  await press('Play', 'Pause');
  await page.clock.fastForward(5000);
  await idle();
  await says('#where', /Step 3 of 4/);
  await press('Play');
  await playToEnd();
  await says('#where', /Step 4 of 4/);
}

async function saveAndOpen() {
  await page.fill('#argument', '<img src=x>');
  await press('Call', 'Deliver all');
  const [download] = await Promise.all([page.waitForEvent('download'), page.click('a[download]')]);
  await begin('tpc', 3);
  await open(await download.path());
  await open({ name: 'wrong.run', mimeType: 'text/plain', buffer: Buffer.from('synod-run 1\ncluster log 3\ncrash 1') });
  await says('#error', /line 3: node 1 not found among the 3 nodes/);
  await page.reload();
  await idle();
  assert.deepEqual(await decided(), Array(5).fill("'<img src=x>'"));
  assert.equal(await page.locator('img, image').count(), 0);
  const foreign = { method: 'POST', body: '{"action":"look"}', headers: { Origin: 'http://example.org' } };
  assert.equal((await fetch(`${url}act`, foreign)).status, 403);
}

describe('synod explore', () => {
  before(async () => {
    program = spawn(process.env.SYNOD, ['explore'], { stdio: ['ignore', 'pipe', 'inherit'] });
    [url] = String(await once(program.stdout, 'data', { signal: AbortSignal.timeout(PATIENCE_MS) })).match(/http\S+/);
  });

  after(async () => {
    program.kill('SIGINT');
    assert.deepEqual(await once(program, 'exit'), [0, null]);
  });

  for (const [nth, [size, viewport]] of Object.entries(SIZES).entries()) {
    for (const colorScheme of schemesFor(nth)) {
      const [name, options] = [`${size}-${colorScheme}`, { viewport, colorScheme }];
      explore(`each action: ${name}`, options, async () => {
        await messagesAndNodes();
        await inspect(name);
        await timeAndBranches();
        await searchAndMuseum(name);
      });
      explore(`the keyboard, the drawing, and Play: ${name}`, options, keyboardAndPlay);
      explore(`a run is saved and opened, a wrong file changes nothing, and values are text: ${name}`, options, saveAndOpen);
    }
  }

  explore('the other protocols', {}, async () => {
    const expected = { bully: /★ leader/, log: /v1/, eventual: /'red'/, register: /1\.8000/, overlay: /x=1/, tpc: /160/ };
    for (const [protocol, pattern] of Object.entries(expected)) {
      await begin(protocol, 5);
      await press('Call', 'Run 500 ms', 'Tick 100 ms', 'Call');
      await says('ol.nodes', pattern);
      await shoot(protocol);
    }
  });

  explore('a search finds a violation with a mistake, and two leaders without', {}, async () => {
    await begin('paxos', 3, 'broken-promise');
    await page.selectOption('#goal', 'violation');
    await press('Find');
    await playToEnd();
    await says('#invariants b', /a promise never decreases/);
    await begin('log', 3);
    await page.selectOption('#goal', 'two-leaders');
    await press('Find');
    await playToEnd();
    assert.equal(await page.locator('.leader').count(), 2);
    await says('#checked', /invariants hold/);
  });

  explore('a failure of synod sim opens at its violation', {}, async () => {
    const file = join(WORK, 'explore-seed.jsonl');
    const words = 'sim --faults crash,stale,unsaid --nodes 1 --steps 130 --seed 0 --trace'.split(' ');
    assert.equal(spawnSync(process.env.SYNOD, [...words, file]).status, 1);
    await open(file);
    await says('#checked', /violates/);
    await shoot('seed');
    await press('Undo');
    await says('#checked', /invariants hold/);
  });

  explore('B_wins of real nodes becomes BB_wins in at most five choices', {}, async () => {
    const file = join(WORK, 'explore-race.jsonl');
    const input = `B_wins ${cluster.ports[0]} ${cluster.ports[1]} red blue\ntrace save ${file}\n`;
    assert.equal(spawnSync(process.env.SYNOD, ['--connect', `127.0.0.1:${cluster.ports[0]}`], { input }).status, 0);
    await open(file);
    assert.deepEqual(await decided(), Array(5).fill("'red'"));
    await says('#notes', /BB_wins/);
    assert.ok((await texts('#way li')).length <= 5);
    await shoot('race');
    await press('Play these choices');
    await playToEnd();
    assert.deepEqual(await decided(), Array(5).fill("'blue'"));
  });
});
