// The views of the topics in a real Chromium. Each scenario runs on one size of lab; with BROWSER_ALL_SIZES=1, on all.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { Cluster, until } from './cluster.mjs';
import { SIZES, WORK, assertAccessible, browser, check, cluster, withPage } from './pages.mjs';

const TOPICS = ['bully', 'board', 'eventual', 'log', 'quorum', 'mutex'];

/** Visits every step, and returns those at which the frame, the diagram and its text disagree, or that pass for the present. */
const disagreements = (page) => page.evaluate(() => {
  const all = (selector) => [...document.querySelectorAll(selector)];
  const slider = document.getElementById('position');
  return all('.events li').flatMap((sentence, at) => {
    slider.value = at;
    slider.dispatchEvent(new Event('input'));
    const agrees = sentence.textContent.startsWith(all('#past .what')[0].textContent)
      && all('#run .now')[0].dataset.step === `${at}`
      && all('#past .replay')[0].checkVisibility();
    return agrees ? [] : [at];
  });
});

/** For each step: its headline, and the texts of these parts of each node's card. */
const steps = (page, selector) => page.locator('#run template').evaluateAll((frames, parts) => frames.map(({ content }) => ({
  message: content.querySelector('.message').textContent,
  cards: [...content.querySelectorAll('.node')].map((node) => [...node.querySelectorAll(parts)].map((part) => part.textContent)),
})), selector);

/** What a scenario exists to show. */
const LESSONS = {
  async 'log-catch-up'(page) {
    const all = await steps(page, '.line.log');
    for (const { cards } of all) assert.equal(new Set(cards.map((lines) => `${lines.map((line) => line.split(' ')[0])}`)).size, 1);
    const gaps = all.map(({ cards }) => cards.flat().filter((line) => line.endsWith('missing')).length);
    assert.ok(gaps.includes(2) && gaps.at(-1) === 0, `${gaps}`);
    await page.locator('#position').fill(`${gaps.indexOf(2)}`);
    const tops = await page.locator('#past .line.log:last-child').evaluateAll((lines) => lines.map((line) => line.offsetTop));
    assert.equal(new Set(tops).size, 1, 'an index has one height');
  },
  async 'quorum-overlap'(page) {
    const teaches = ({ cards }) => ['overlap', 'old', 'new'].every((text) => cards.flat().includes(text));
    assert.ok((await steps(page, 'dd')).some(teaches));
  },
  async 'mutex-queue'(page) {
    assert.match(`${(await steps(page, 'dd')).map(({ message }) => message)}`, /Request.*Grant.*Release.*Grant/);
  },
};

async function play(page, button, count) {
  const name = await button.getAttribute('value');
  await button.click();
  await page.locator('#stage[aria-busy="false"]').waitFor();
  assert.deepEqual(await page.locator('#said.bad').allTextContents(), []);
  assert.doesNotMatch(await page.locator('#said').textContent(), /stays down/, 'the replay has only begun');
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    assert.deepEqual(await disagreements(page), [], name);
    if (width === 390 && await page.locator('#past .is-down').count()) await page.locator('#said').getByText('stays down').waitFor();
    assert.equal(await page.locator('#past .texts:visible').count(), count);
    assert.equal(await page.locator('#ending').textContent(), await page.locator('#past .what').textContent());
    await page.locator('#stage').screenshot({ path: join(WORK, `${name}-${count}-${width}.png`), animations: 'disabled' });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  }
  assert.doesNotMatch(await page.locator('main').textContent(), /\d\|\d|\(\d+, \d+\)/, 'another notation than round.node');
  await page.locator('#position').fill('0');
  assert.doesNotMatch(await page.locator('#said').textContent(), /stays down/, 'the replay is back at its start');
  await LESSONS[name]?.(page);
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
  const boards = page.locator('.panel .node').filter({ hasText: '<b>alone' });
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

const onView = (topic, options, run) => withPage(0, { path: `/stage?show=${topic}`, ...options }, run);
const ends = (page, text) => page.locator('[data-ending]').filter({ hasText: text }).waitFor({ state: 'attached' });

check('topics: an operation from the shell is drawn with the states before and after it', async () => {
  await cluster.isReady();
  for (const [topic, command, method] of [
    ['board', 'board post my-board', 'board.strong.post'],
    ['eventual', 'board eventual post my-eventual', 'board.eventual.post'],
    ['log', 'put my-log 1', 'kv.put'],
    ['quorum', 'register write mine my-quorum', 'register.write'],
    ['mutex', 'lock printer my-mutex', 'lock.acquire'],
  ]) {
    await onView(topic, {}, async (page) => {
      for (const node of cluster.ports.keys()) {
        await until('the view to make the node record its states', async () => {
          const request = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '[2147483647]' };
          return /"is_watched": ?true/.test(await (await fetch(cluster.url(node, '/v1/lab.state'), request)).text());
        });
      }
      await cluster.shell(command);
      await until(`the replay of ${command}`, async () => {
        const has = (await steps(page, 'dd')).map(({ cards }) => cards.filter((card) => `${card}`.includes(`my-${topic}`)).length);
        return has[0] <= 1 && has.at(-1) >= 3;
      });
      await ends(page, method);
    });
  }
});

check('topics: a lock of the shell leaves the player on a projector', () => onView('mutex', { viewport: SIZES.projector }, async (page) => {
  await cluster.shell('lock plotter');
  await page.locator('.frame:visible .node').getByText(/^shell-/).first().waitFor();
  const bottom = await page.locator('#player').evaluate((player) => player.getBoundingClientRect().bottom);
  assert.ok(bottom <= SIZES.projector.height, `the player ends at ${bottom} px`);
}));

check('topics: a refused post is drawn, and the present shows the partition', () => onView('board', { expected: [/status of 503/] }, async (page) => {
  const [, node] = cluster.ports;
  await page.getByRole('button', { name: `Cut off ${node}` }).click();
  await page.locator('.panel .facts').getByText(`${node} cannot reach a majority`).waitFor({ state: 'attached' });
  await until('the node to notice', async () => /Possibly stale/.test(await (await fetch(cluster.url(1, '/keys'))).text()));
  await page.getByLabel(`New post at ${node}`).fill('in vain');
  await page.getByRole('button', { name: `Post at ${node}` }).click();
  await ends(page, `on ${node}, and it was refused`);
  assert.deepEqual((await steps(page, 'em')).at(-1).cards, [[], ['cut off'], [], [], []]);
  // This also fails if there is a second such button.
  await page.getByRole('button', { name: /^Heal/ }).click();
  await page.locator('#links').getByText('All links are healthy').waitFor();
  assert.equal(await page.locator('.replay').count(), 0);
}));

for (const size of ['phone', 'projector']) {
  check(`topics: the nodes are on the first screen, and a notice covers no navigation: ${size}`, () => onView('paxos', { viewport: SIZES[size] }, async (page) => {
    const boxes = (selector) => page.locator(selector).evaluateAll((all) => all.map((it) => it.getBoundingClientRect().toJSON()));
    for (const topic of ['paxos', ...TOPICS]) {
      await page.goto(cluster.url(0, `/stage?show=${topic}`));
      await page.locator('#live.on').waitFor();
      // A phone's browser takes part of the screen.
      for (const { bottom } of await boxes('.node .name')) assert.ok(bottom < 660, `${topic}: the nodes are at ${bottom} px`);
      await page.getByRole('button', { name: 'Heal', exact: true }).dispatchEvent('click');
      await page.getByText('All links are healed.').waitFor();
      const [notice] = await boxes('#said');
      const covered = (await boxes('.top, #stage > nav, #player')).filter(({ top, bottom }) => top < notice.bottom && bottom > notice.top);
      assert.deepEqual(covered, [], topic);
    }
  }));
}
