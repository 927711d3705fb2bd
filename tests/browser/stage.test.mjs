// The stage in a real Chromium: every button, the slider and the quiz. tests/browser/run starts this.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe } from 'node:test';

import { until } from './cluster.mjs';
import { SIZES, WORK, assertAccessible, check, cluster, schemesFor, withPage } from './pages.mjs';

const onStage = (options, run) => withPage(0, { path: '/', viewport: SIZES.projector, ...options }, run);
const button = (page, name) => page.locator('#stage').getByRole('button', { name, exact: true });
const press = (page, name) => button(page, name).click();
const shows = (page, text) => page.locator('.frame:visible').filter({ hasText: text }).waitFor();
const card = (page, at) => page.locator('.frame:visible .node').nth(at);
const cells = (page, at) => card(page, at).locator('dd').allTextContents();
const sentences = (page) => page.locator('.events li').allTextContents();
const slide = (page, position) => page.locator('#position').fill(`${position}`);
const shoot = (page, name) => page.screenshot({ path: join(WORK, `${name}.png`), animations: 'disabled' });

/** Runs a race, and stops at its first step. */
async function race(page, name) {
  await press(page, name);
  await page.locator('#stage[aria-busy="false"]').waitFor();
  assert.match(await page.locator('#said').textContent(), /^$|^Reset the instance 'default'/);
  await slide(page, 0);
}

/** The position of the first step whose message has this text. */
const find = (page, text) => page.locator('#run template').evaluateAll(
  (frames, wanted) => frames.findIndex(({ content }) => content.querySelector('.message').textContent.includes(wanted)),
  text,
);

async function usePlayer(page) {
  const [a, b] = cluster.ports;
  assert.deepEqual(await cells(page, 1), [`1.${a}`, 'none', 'none']);
  await slide(page, await find(page, `Prepare 1.${a}`));
  const [fill, ink] = await card(page, 0).evaluate((node) => [getComputedStyle(node.firstChild).backgroundColor, getComputedStyle(node).color]);
  assert.equal(fill, ink, 'a proposer has no colour but that of its value');
  const adopted = await find(page, `Accept 2.${b} red`);
  await slide(page, adopted - 1);
  const before = await page.locator('#past').textContent();
  assert.deepEqual(await cells(page, 3), [`2.${b}`, `1.${a}`, 'red']);
  assert.match(await card(page, 1).textContent(), /wants blue/);
  await press(page, 'Step');
  await shows(page, `Accept 2.${b} red`);
  assert.equal(await page.locator('#run .now:visible').first().getAttribute('data-step'), `${adopted}`);
  await press(page, 'Step back');
  assert.equal(await page.locator('#past').textContent(), before);
}

/** The names and labels of the diagram that are off screen or tiny. */
const unreadableLabels = (page) => page.locator('.canvas :is(.words, .name):visible').evaluateAll((labels) => labels.filter((label) => {
  const [box, canvas] = [label, label.closest('.canvas')].map((element) => element.getBoundingClientRect());
  return box.left < canvas.left || box.right > canvas.right || box.height < 10;
}).map((label) => label.textContent));

/** Plays up to the next question. */
async function untilAsked(page) {
  await page.getByLabel('Speed').selectOption('8');
  await press(page, 'Play');
  await page.locator('#past .question').waitFor();
}

async function playEachRace(page, size) {
  await page.getByLabel('Proposer A').selectOption(`${cluster.ports[4]}`);
  await page.getByLabel('Proposer B').selectOption(`${cluster.ports[2]}`);
  await page.getByLabel('Value of A').fill('<b>tea');
  await page.getByLabel('Value of B').fill('milk');
  await press(page, 'Restart');
  await shows(page, 'No value is chosen yet.');
  for (const [name, message, chosen] of [
    ['Single proposer', `Accept 1.${cluster.ports[4]} <b>tea`, '<b>tea'],
    ['A wins', `Accept 2.${cluster.ports[2]} <b>tea`, '<b>tea'],
    ['Livelock', '8 more ballots', ''],
    ['BB wins', `Accept 2.${cluster.ports[2]} milk`, 'milk'],
  ]) {
    await race(page, name);
    assert.ok(await find(page, message) > 0, `${name}: ${await sentences(page)}`);
    const overflowing = await page.locator('#position').evaluate((slider) => [...Array(Number(slider.max)).keys()].filter((value) => {
      Object.assign(slider, { value }).dispatchEvent(new Event('input'));
      const caption = document.querySelector('#past .caption');
      return caption.scrollHeight > caption.clientHeight;
    }));
    if (size === 'projector') assert.deepEqual(overflowing, [], `steps of ${name} whose text does not fit the projector`);
    await press(page, 'Now');
    await shows(page, `${chosen}' is chosen.`);
  }
  const told = await sentences(page);
  await press(page, 'Single proposer');
  await page.locator('#said.bad').getByText("Your value '<b>tea' was not chosen").waitFor();
  const all = await sentences(page);
  assert.deepEqual(all.slice(0, told.length), told);
  const position = await page.locator('#position').evaluate((slider) => slider.valueAsNumber);
  assert.ok(position >= all.findLastIndex((text) => text.startsWith('A client calls')), 'the end of the race is replayed');
}

describe('the stage at each size', () => {
  for (const [nth, [size, viewport]] of Object.entries(SIZES).entries()) {
    for (const colorScheme of schemesFor(nth)) {
      check(`each button plays its race with the chosen nodes and values: ${size}, ${colorScheme}`, () =>
        onStage({ viewport, colorScheme, expected: [/status of 409/] }, (page) => playEachRace(page, size)));

      check(`a race, the player, the quiz and the faults: ${size}, ${colorScheme}`, () => onStage({ viewport, colorScheme }, async (page) => {
        const [, b, c] = cluster.ports;
        await race(page, 'B wins');
        await usePlayer(page);
        assert.deepEqual(await unreadableLabels(page), []);
        await slide(page, await find(page, `Promise 2.${b}`));
        await shoot(page, `stage-${size}-${colorScheme}`);
        await assertAccessible(page);
        if (size !== 'phone') {
          const bottom = await page.locator('#player').evaluate((player) => player.getBoundingClientRect().bottom + scrollY);
          assert.ok(bottom <= viewport.height, `the player ends at ${bottom} px`);
        }
        await page.getByLabel('Quiz').check();
        await slide(page, await find(page, `Prepare 2.${b}`));
        await untilAsked(page);
        assert.ok(await page.locator('#past .question').evaluate((box) => box.scrollHeight <= box.clientHeight));
        await shoot(page, `quiz-${size}-${colorScheme}`);
        await page.locator('[data-choice]').filter({ hasText: 'red' }).click();
        await shows(page, 'Right.');
        await press(page, 'Now');
        await shows(page, "'red' is chosen.");
        await press(page, `Cut off ${b}`);
        await press(page, `Crash ${c}`);
        await card(page, 1).getByText('cut off').waitFor();
        await card(page, 2).getByText('down').waitFor();
        await shows(page, 'Does not tolerate a crash of any one of');
        if (size === 'projector') await assertAccessible(page);
        await shoot(page, `faults-${size}-${colorScheme}`);
        await press(page, `Rejoin ${b}`);
        await press(page, `Start ${c}`);
        await shows(page, '5 of 5 voters reachable');
        await press(page, 'Heal');
        await press(page, 'Restart');
        await shows(page, 'Choose a race to begin');
      }));
    }
  }
});

/** What the visible parts of the page say at each step. */
const moments = (page) => page.locator('#position').evaluate((slider) => [...Array(Number(slider.max)).keys()].map((value) => {
  Object.assign(slider, { value }).dispatchEvent(new Event('input'));
  const all = (selector, root = document) => [...root.querySelectorAll(selector)].filter((part) => part.checkVisibility());
  const texts = (selector, root) => all(selector, root).map((part) => part.textContent);
  return {
    cards: all('.node').map((node) => [...texts('dd', node), texts('.knows .value', node)[0] ?? 'none']),
    chosen: texts('.chosen .value')[0],
    verdicts: texts('.about').filter((text) => text.includes('chosen')),
    ballots: texts('#xray dt'),
    headings: texts('.moment h3'),
    marked: document.querySelector('#run .now').dataset.step,
    ending: texts('#ending').join(),
    outOfPlace: texts('.current, .leader'),
  };
}));

describe('the races', () => {
  check('a first visit has the player on the screen, and no control below the stage', () => onStage({}, async (page) => {
    await page.locator('#welcome').waitFor();
    const bottom = await page.locator('#player').evaluate((player) => player.getBoundingClientRect().bottom);
    assert.ok(bottom <= SIZES.projector.height, `the player ends at ${bottom} px`);
    assert.equal(await page.locator('main > :not(#stage) :is(button, input, select):visible').count(), 0);
  }));

  check('all panels agree at every step of every race, and its end names the winners', () => onStage({}, async (page) => {
    const [a, b] = cluster.ports;
    await press(page, 'Restart');
    await shows(page, 'No value is chosen yet.');
    for (const [name, ending] of [
      ['Single proposer', `${a}'s ballot 1.${a} won, with ${a}'s value red.`],
      ['A wins', `A's ballot 1.${a} won, with A's value red.`],
      ['B wins', `B's ballot 2.${b} won, with A's value red.`],
      ['BB wins', `B's ballot 2.${b} won, with B's value blue.`],
      ['Livelock', `A's ballot 11.${a} won, with A's value red.`],
    ]) {
      await race(page, name);
      const all = await moments(page);
      assert.ok(all.length >= 4 && all.length <= 15, name);
      for (const [at, moment] of all.entries()) {
        const { cards, chosen } = moment;
        assert.deepEqual({ ...moment, ballots: new Set(moment.ballots) }, {
          cards,
          chosen,
          verdicts: [chosen ? `'${chosen}' is chosen.` : 'No value is chosen yet.'],
          ballots: new Set(cards.flatMap((cells) => cells.slice(0, 2)).filter((ballot) => ballot !== 'none')),
          headings: [`At step ${at + 1}`],
          marked: `${at}`,
          ending: at + 1 === all.length ? ending : '',
          outOfPlace: [],
        });
      }
      await slide(page, Math.floor(all.length / 2));
      await page.screenshot({ path: join(WORK, `moment-${name}.png`), fullPage: true, animations: 'disabled' });
    }
  }));

  check('a race on a decided instance resets it, and says so', () => onStage({}, async (page) => {
    await race(page, 'B wins');
    await race(page, 'BB wins');
    await page.locator('#said:not(.bad)').getByText("Reset the instance 'default' ('red' was chosen)").waitFor();
    await press(page, 'Now');
    await shows(page, "'blue' is chosen.");
  }));

  check('a race from the shell plays by itself, with the same steps', () => onStage({}, async (page) => {
    await race(page, 'B wins');
    const told = await sentences(page);
    await cluster.shell('restart');
    await page.getByText('Nothing has happened yet').waitFor();
    await cluster.shell(`B_wins ${cluster.ports[0]} ${cluster.ports[1]} red blue`);
    await press(page, 'Pause');
    await until('the same steps', async () => `${await sentences(page)}` === `${told}`);
    await page.clock.install();
    const position = () => page.locator('#position').evaluate((slider) => slider.valueAsNumber);
    const reached = [];
    for (const speed of ['0.5', '2']) {
      await slide(page, 0);
      await page.getByLabel('Speed').selectOption(speed);
      await press(page, 'Play');
      await page.clock.runFor(5000);
      await press(page, 'Pause');
      reached.push(await position());
    }
    assert.ok(reached[0] < reached[1], `${reached}`);
    await page.clock.runFor(60_000);
    assert.equal(await position(), reached[1]);
    await press(page, 'Play');
    await page.clock.runFor(60_000);
    assert.equal(await position(), told.length);
  }));

  check('the keyboard steps and answers; the quiz hides the end, and keeps its score', () => onStage({ reducedMotion: 'reduce' }, async (page) => {
    await race(page, 'B wins');
    await page.locator('#run [data-step="2"] text').first().click();
    await page.getByLabel('Quiz').focus();
    for (const [key, step] of [['ArrowLeft', 2], ['ArrowRight', 3]]) {
      await page.keyboard.press(key);
      await shows(page, `Step ${step} of`);
    }
    assert.equal(await page.evaluate(() => document.getAnimations().length), 0);
    await page.keyboard.press('Space');
    await slide(page, await find(page, `Prepare 2.${cluster.ports[1]}`));
    await untilAsked(page);
    assert.doesNotMatch(await page.locator('main').innerText(), /is chosen/);
    await assertAccessible(page);
    await page.locator('[data-choice]').filter({ hasText: 'blue' }).press('Enter');
    await shows(page, /No, the answer is: .*red/);
    await shoot(page, 'answer');
    await page.keyboard.press('ArrowLeft');
    await page.keyboard.press('ArrowRight');
    assert.equal(await page.locator('#past .question').count(), 0);
    await page.reload();
    await press(page, '0 of 1 right ↺');
    await button(page, '0 of 0 right ↺').waitFor();
  }));

  check('without scripts a race is played, stepped through and printed', () => onStage({ javaScriptEnabled: false, colorScheme: 'dark' }, async (page) => {
    await press(page, 'A wins');
    await shows(page, 'Step 1 of');
    for (const [name, step] of [['Step', 2], ['Step', 3], ['Step back', 2]]) {
      await page.getByRole('link', { name, exact: true }).click();
      await shows(page, `Step ${step} of`);
      assert.equal(await page.locator('#run .now:visible').first().getAttribute('data-step'), `${step - 1}`);
    }
    await page.emulateMedia({ media: 'print' });
    assert.equal(await page.locator('button:visible').count(), 0);
    await page.screenshot({ path: join(WORK, 'print.png'), fullPage: true });
  }));
});

describe('faults on the stage', () => {
  check('dragging cuts a link, or parts the cluster', () => onStage({}, async (page) => {
    const [a, b, c, d, e] = cluster.ports;
    await card(page, 0).dragTo(card(page, 3));
    await page.getByRole('rowheader', { name: `${a} ↔ ${d}` }).waitFor();
    await page.locator('.wire.severed').waitFor();
    const { x, y } = await card(page, 2).boundingBox();
    await page.mouse.move(x - 5, y - 60);
    await page.mouse.down();
    await page.mouse.move(x - 5, y + 100);
    await page.mouse.up();
    await shows(page, `Partition: ${a} and ${b}. No node can choose a value`);
    await page.locator('#xray').getByText(`Partition: ${c}, ${d} and ${e}`).waitFor();
    await press(page, 'Heal');
    await page.getByText('All links are healthy').first().waitFor();
    await shows(page, '5 of 5 voters reachable');
  }));

  check('an election is played, and the page of another node crashes this one', () => onStage({}, async (page) => {
    await cluster.isReady();
    await page.locator('.leader').waitFor({ state: 'attached' });
    assert.doesNotMatch(await page.locator('main').innerText(), /★/);
    await page.getByRole('link', { name: 'Last election or write' }).click();
    await page.locator('.leader:visible').waitFor();
    await cluster.post(0, '/lab', { do: 'elect' });
    await until('the election', async () => await find(page, 'Candidacy') >= 0);
    await page.getByRole('link', { name: 'Crash…' }).click();
    await button(page, `Crash ${cluster.ports[0]}`).waitFor();
  }));
});
