// The pages besides the stage as people meet them, in a real Chromium. tests/browser/run starts this.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe } from 'node:test';

import { until } from './cluster.mjs';
import { DESKTOP, PATIENCE_MS, SIZES, WORK, assertAccessible, browser, check, cluster, withPage } from './pages.mjs';

/** The post with a text on one of the boards. */
const post = (page, text, board = 'strong') => page.locator(`[data-panel="${board}"] .post`).filter({ hasText: text });

async function write(page, text, board = 'strong') {
  const form = page.locator(`[data-panel="${board}"] form.entry`);
  await form.getByLabel('New post').fill(text);
  await form.getByRole('button', { name: 'Post' }).click();
}

describe('the members', () => {
  check('nodes come and go with the members', async () => {
    await withPage(0, {}, async (page) => {
      const leaver = cluster.ports.at(-1);
      const rows = (count) => until(`${count} rows`, async () => (await page.locator('.cluster tbody tr').count()) === count);
      // The members may just be changing.
      const change = (command) => until(command, () => cluster.shell(command).catch(() => false));
      await rows(5);
      await change(`members remove ${leaver}`);
      await rows(4);
      await page.locator('[data-panel="cluster"] .count').getByText('4 of 4 nodes are up').waitFor();
      // Each panel arrives in an event of its own.
      await page.locator(`[name="side-${leaver}"]`).waitFor({ state: 'detached' });
      await change(`members add ${leaver}`);
      await rows(5);
      await page.locator('[data-panel="cluster"] .count').getByText('5 of 5 nodes are up').waitFor();
    });
  });
});

describe('the boards', () => {
  check('a post on one node is pushed to the page of another', async () => {
    await withPage(0, {}, async (here) => withPage(3, {}, async (there) => {
      // A page that polls, or loads itself again, is up to a second late. How long the browser takes is the machine's matter.
      const asked = [];
      there.on('request', (request) => {
        if (request.isNavigationRequest() || request.headers().accept === 'application/json') asked.push(request.url());
      });
      const times = [];
      for (let round = 0; round < 5; round += 1) {
        const text = `hello ${round} from the first`;
        const began = Date.now();
        await write(here, text);
        await post(there, text).waitFor();
        times.push(Date.now() - began);
      }
      assert.deepEqual(asked, []);
      console.log(`typed, posted and seen on the other node in ${times} ms`);
      await post(here, 'hello 4').getByText('everywhere').waitFor();
      // The news of a post may come before the answer to it.
      await until('the answer', async () => (await here.locator('#said').textContent()) === 'Posted with ID 5.');
    }));
  });

  check('a post is modified and deleted', async () => {
    await withPage(1, {}, async (page) => {
      await write(page, 'to be changed');
      const mine = post(page, 'to be changed');
      await mine.getByText('Edit').click();
      await mine.getByRole('textbox').fill('it was\nchanged');
      await mine.getByRole('button', { name: 'Save' }).click();
      await post(page, 'it was\nchanged').waitFor();
      const changed = post(page, 'it was');
      await changed.getByText('Edit').click();
      await changed.getByRole('button', { name: 'Delete' }).click();
      await changed.waitFor({ state: 'detached' });
      assert.ok(!(await cluster.board(1)).some(({ text }) => text.startsWith('it was')));
    });
  });

  check('the eventual board takes posts, changes and deletions', async () => {
    await withPage(3, {}, async (here) => withPage(4, {}, async (there) => {
      await write(here, 'sooner or later', 'eventual');
      const mine = post(here, 'sooner or later', 'eventual');
      await mine.getByText('everywhere').waitFor();
      const theirs = post(there, 'sooner or later', 'eventual');
      await theirs.getByText('Edit').click();
      await theirs.getByRole('textbox').fill('later, or sooner');
      await theirs.getByRole('button', { name: 'Save' }).click();
      const changed = post(here, 'later, or sooner', 'eventual');
      await changed.waitFor();
      await changed.getByText('Edit').click();
      await changed.getByRole('button', { name: 'Delete' }).click();
      await post(there, 'later, or sooner', 'eventual').waitFor({ state: 'detached' });
    }));
  });

  check('what a client writes is shown as text', async () => {
    const attacks = [
      '<script>alert(1)</script>',
      '<img src=x onerror=alert(2)>',
      '"><svg onload=alert(3)>',
      '</textarea><script>alert(4)</script>',
      '\u202e<b>reversed</b>',
    ];
    await withPage(2, {}, async (page) => {
      for (const board of ['strong', 'eventual']) {
        for (const attack of attacks) {
          await write(page, attack, board);
          const shown = post(page, attack, board);
          await shown.waitFor();
          assert.equal(await shown.locator('.text').textContent(), attack);
        }
      }
      // Also where the server drew the whole page.
      await page.reload();
      await page.locator('#live.on').waitFor();
      for (const attack of attacks) {
        assert.equal(await post(page, attack).locator('.text').textContent(), attack);
      }
      assert.equal(await page.locator('.posts :is(script, img, svg, b)').count(), 0);
    });
  });

  check('what is being typed stays while others post', async () => {
    await withPage(0, {}, async (page) => {
      const field = page.locator('[data-panel="strong"]').getByLabel('New post');
      await field.fill('half a sen');
      await cluster.post(4, '/board', { entry: 'news from elsewhere' });
      const news = post(page, 'news from elsewhere');
      await news.waitFor();
      assert.equal(await field.inputValue(), 'half a sen');
      assert.ok(await field.evaluate((input) => input === document.activeElement));
      await news.getByText('Edit').click();
      await news.getByRole('textbox').fill('half an ed');
      await cluster.post(3, '/board', { entry: 'more news' });
      await post(page, 'more news').waitFor();
      assert.equal(await page.locator('.post details[open] textarea').inputValue(), 'half an ed');
    });
  });

  check('without scripts the page reads and posts', async () => {
    await withPage(1, { javaScriptEnabled: false }, async (page) => {
      await write(page, 'from a page without scripts');
      await page.waitForURL(/#strong$/);
      const mine = post(page, 'from a page without scripts');
      await mine.waitFor();
      await mine.getByText('Edit').click();
      await mine.getByRole('button', { name: 'Delete' }).click();
      await page.waitForURL(/#strong$/);
      await page.reload();
      assert.equal(await mine.count(), 0);
    });
  });

  check('the keyboard is enough', async () => {
    await withPage(0, {}, async (page) => {
      await page.keyboard.press('Tab');
      assert.equal(await page.evaluate(() => document.activeElement.textContent), 'Skip the navigation');
      const field = page.locator('[data-panel="strong"]').getByLabel('New post');
      for (let pressed = 0; pressed < 60; pressed += 1) {
        if (await field.evaluate((input) => input === document.activeElement)) break;
        await page.keyboard.press('Tab');
      }
      await page.keyboard.type('typed, not clicked');
      await page.keyboard.press('Enter');
      await post(page, 'typed, not clicked').waitFor();
    });
  });
});

describe('the live page', () => {
  /** How many streams a node has open. */
  async function streams(node) {
    const text = await (await fetch(cluster.url(node, '/metrics'))).text();
    return Number(/^synod_page_streams (\d+)$/m.exec(text)[1]);
  }

  check('where no stream is to be had it polls', async () => {
    const context = await browser.newContext({ viewport: DESKTOP });
    const page = await context.newPage();
    // Node closes the stream of a response that is no longer referenced.
    const held = [];
    try {
      await until('the streams of earlier pages to end', async () => (await streams(0)) === 0);
      // Others have all of them.
      while (held.every(({ ok }) => ok)) {
        const headers = { Accept: 'text/event-stream' };
        held.push(await fetch(cluster.url(0, '/live?after='), { headers }));
      }
      await page.goto(cluster.url(0, '/boards'));
      await page.getByText('polling every second').waitFor();
      await cluster.post(2, '/board', { entry: 'seen by polling' });
      await post(page, 'seen by polling').waitFor();
    } finally {
      await Promise.all(held.map(({ body }) => body.cancel()));
      await context.close();
    }
  });

  check('a dozen pages of a browser share one stream, and their forms work', async () => {
    const context = await browser.newContext({ viewport: DESKTOP });
    try {
      await until('no stream', async () => (await streams(4)) === 0);
      const pages = [];
      for (let at = 0; at < 12; at += 1) {
        const page = await context.newPage();
        page.setDefaultTimeout(PATIENCE_MS);
        await page.goto(cluster.url(4, '/boards'));
        await page.locator('#live.on').waitFor();
        pages.push(page);
      }
      await until('one stream', async () => (await streams(4)) === 1);
      await write(pages.at(-1), 'from the twelfth page');
      for (const page of pages) await post(page, 'from the twelfth page').waitFor();
      // Those that are left go on when others are closed, the first among them.
      for (const page of pages.slice(0, 10)) await page.close();
      await cluster.post(1, '/board', { entry: 'to those that are left' });
      for (const page of pages.slice(10)) await post(page, 'to those that are left').waitFor();
      for (const page of pages.slice(10)) await page.close();
      await until('no stream', async () => (await streams(4)) === 0);
    } finally {
      await context.close();
    }
  });

  check('a page that was never shown takes no stream, and has the news once it is', async () => {
    const context = await browser.newContext({ viewport: DESKTOP });
    try {
      const page = await context.newPage();
      page.setDefaultTimeout(PATIENCE_MS);
      await page.addInitScript(() => {
        window.isHidden = true;
        Object.defineProperty(document, 'hidden', { get: () => window.isHidden });
      });
      const asked = [];
      page.on('request', (request) => asked.push(request.url()));
      await page.goto(cluster.url(3, '/boards'));
      await cluster.post(1, '/board', { entry: 'while nobody looked' });
      assert.equal(await streams(3), 0);
      assert.deepEqual(asked.filter((url) => url.includes('/live?')), []);
      const show = (isShown) => page.evaluate((shown) => {
        window.isHidden = !shown;
        document.dispatchEvent(new Event('visibilitychange'));
      }, isShown);
      await show(true);
      await post(page, 'while nobody looked').waitFor();
      assert.equal(await streams(3), 1);
      await show(false);
      await until('no stream', async () => (await streams(3)) === 0);
    } finally {
      await context.close();
    }
  });

  check('where there are no shared workers a dozen pages ask for the news, and their forms work', async () => {
    const context = await browser.newContext({ viewport: DESKTOP });
    try {
      await context.addInitScript(() => { delete window.SharedWorker; });
      const pages = [];
      for (let at = 0; at < 12; at += 1) {
        const page = await context.newPage();
        page.setDefaultTimeout(PATIENCE_MS);
        await page.goto(cluster.url(2, '/boards'));
        await page.getByText('polling every second').waitFor();
        pages.push(page);
      }
      assert.equal(await streams(2), 0);
      await write(pages.at(-1), 'from a page that asks');
      for (const page of pages) await post(page, 'from a page that asks').waitFor();
    } finally {
      await context.close();
    }
  });

  check('where a shared worker is refused the page asks for the news', async () => {
    const refusals = [
      // At once, as in some private windows.
      () => { window.SharedWorker = class { constructor() { throw new DOMException('not here', 'SecurityError'); } }; },
      // Or when its script is to be loaded.
      () => {
        window.SharedWorker = class extends EventTarget {
          port = new MessageChannel().port1;

          constructor() {
            super();
            setTimeout(() => this.dispatchEvent(new Event('error')));
          }
        };
      },
    ];
    for (const [at, refuse] of refusals.entries()) {
      const context = await browser.newContext({ viewport: DESKTOP });
      try {
        await context.addInitScript(refuse);
        const page = await context.newPage();
        page.setDefaultTimeout(PATIENCE_MS);
        await page.goto(cluster.url(2, '/boards'));
        await page.locator('#live.on').waitFor();
        await cluster.post(1, '/board', { entry: `without a worker ${at}` });
        await post(page, `without a worker ${at}`).waitFor();
      } finally {
        await context.close();
      }
    }
  });

  check('a late answer does not take the place of a newer one', async () => {
    await withPage(0, { path: '/?instance=chosen' }, async (page) => {
      const acceptors = page.locator('[data-panel="acceptors"]');
      const asked = [];
      await page.route('**/panel/acceptors?*', (route) => { asked.push(route); });
      // Whatever happens to an instance makes the page ask for its own.
      for (const instance of ['sooner', 'later']) {
        const before = asked.length;
        await cluster.post(0, '/propose', { value: 'x', instance });
        await until('the page to ask', () => asked.length > before);
      }
      const answer = (route, body) => route.fulfill({ contentType: 'text/html', body: `<p>${body}</p>` });
      const [newest, ...late] = asked.splice(0).reverse();
      await answer(newest, 'the newest answer');
      await acceptors.getByText('the newest answer').waitFor();
      for (const route of late) await answer(route, 'a late answer');
      // When this is answered, so are those before it.
      await page.evaluate(async () => { await (await fetch('/livez')).text(); });
      assert.equal(await acceptors.textContent(), 'the newest answer');
      await page.unrouteAll();
    });
  });

  /** Keeps the answers to posts until it is told to let them go. */
  async function holdPosts(page, path) {
    let release;
    const released = new Promise((resolve) => { release = resolve; });
    let seen;
    const isHeld = new Promise((resolve) => { seen = resolve; });
    await page.route(`**${path}`, async (route) => {
      if (route.request().method() !== 'POST') return route.continue();
      const answer = await route.fetch();
      seen();
      await released;
      return route.fulfill({ response: answer });
    });
    return { isHeld, release };
  }

  check('what is typed while a post is being sent stays', async () => {
    await withPage(0, {}, async (page) => {
      const field = page.locator('[data-panel="strong"] form.entry').getByLabel('New post');
      const held = await holdPosts(page, '/board');
      await field.fill('sent first');
      await field.press('Enter');
      await held.isHeld;
      await field.focus();
      await page.keyboard.press('End');
      await page.keyboard.type(' and then more');
      held.release();
      await page.getByText(/^Posted with ID/).waitFor();
      assert.equal(await field.inputValue(), ' and then more');
      await page.unrouteAll();
    });
  });

  check('another text that is written while a post is being sent stays', async () => {
    await withPage(0, {}, async (page) => {
      const field = page.locator('[data-panel="strong"] form.entry').getByLabel('New post');
      const held = await holdPosts(page, '/board');
      await field.fill('the old one');
      await field.press('Enter');
      await held.isHeld;
      await field.fill('quite another');
      // A second Enter before the answer sends nothing.
      await field.press('Enter');
      held.release();
      await page.getByText(/^Posted with ID/).waitFor();
      assert.equal(await field.inputValue(), 'quite another');
      await page.unrouteAll();
      await field.press('Enter');
      await post(page, 'quite another').waitFor();
      assert.equal(await post(page, 'quite another').count(), 1);
      await until('what was sent to be cleared', async () => (await field.inputValue()) === '');
    });
  });

  check('a form that is being sent stays shut when its panel is drawn anew', async () => {
    await withPage(0, {}, async (page) => {
      const field = page.locator('[data-panel="strong"] form.entry').getByLabel('New post');
      const button = page.locator('[data-panel="strong"] form.entry').getByRole('button', { name: 'Post' });
      const held = await holdPosts(page, '/board');
      await field.fill('once only');
      await field.press('Enter');
      await held.isHeld;
      await post(page, 'once only').waitFor();
      assert.ok(await button.isDisabled());
      held.release();
      await page.getByText(/^Posted with ID/).waitFor();
      assert.ok(await button.isEnabled());
      await page.unrouteAll();
    });
  });

  check('a page with a name and a secret in its address works', async () => {
    const url = cluster.url(1).replace('http://', 'http://alice:secret@');
    const context = await browser.newContext({ viewport: DESKTOP });
    try {
      const page = await context.newPage();
      page.setDefaultTimeout(PATIENCE_MS);
      const errors = [];
      page.on('pageerror', (error) => errors.push(error.message));
      await page.goto(`${url}boards`);
      await page.locator('#live.on').waitFor();
      await write(page, 'from an address with a secret');
      await post(page, 'from an address with a secret').waitFor();
      await page.getByText(/^Posted with ID/).waitFor();
      await page.goto(url);
      await page.locator('#live.on').waitFor();
      await page.getByText('Other Paxos instances').click();
      await page.getByLabel('Value', { exact: true }).fill('secretive');
      await page.getByLabel('Instance').last().fill('addressed');
      await page.getByRole('button', { name: 'Propose here' }).click();
      await page.getByText("Value 'secretive' has been updated and committed.").waitFor();
      // An instance of one's own choice is fetched by the page, too; and so is the news where there is no stream.
      await page.goto(`${url}?instance=addressed`);
      await page.locator('[data-panel="stage"]').getByText('secretive').first().waitFor();
      assert.deepEqual(errors, []);
    } finally {
      await context.close();
    }
  });

  check('a proposal shows in the acceptors of all nodes, and a later one is told that it lost', async () => {
    await withPage(0, { path: '/', expected: [/status of 409/] }, async (page) => {
      await page.getByText('Other Paxos instances').click();
      await page.getByLabel('Value', { exact: true }).fill('green');
      await page.getByLabel('Instance').last().fill('colour');
      await page.getByRole('button', { name: 'Propose here' }).click();
      await page.getByText("Value 'green' has been updated and committed.").waitFor();
      await page.locator('[data-panel="stage"]').getByText("'green' is chosen").waitFor();
      const quorum = page.locator('[data-panel="acceptors"] td.quorum').filter({ hasText: 'green' });
      await until('all acceptors', async () => (await quorum.count()) >= 3);
      await page.getByLabel('Value', { exact: true }).fill('pink');
      await page.getByRole('button', { name: 'Propose here' }).click();
      await page.locator('#said.bad').getByText("Your value 'pink' was not chosen: 'green' was already chosen").waitFor();
      assert.equal(await page.getByLabel('Value', { exact: true }).inputValue(), 'pink');
    });
  });

  check('the navigation leads to a live table of each service', async () => {
    await withPage(2, {}, async (page) => {
      const ttl = 60_000;
      for (const [title, panel, text, method, params] of [
        ['Keys', 'keys', '<colour>blue', 'kv.put', { key: '<colour>', value: 'blue' }],
        ['Files', 'files', 'notes.txt', 'files.create', { name: 'notes.txt' }],
        ['Locks', 'locks', 'printerexclusiveann', 'lock.acquire', { name: 'printer', owner: 'ann', ttl_ms: ttl }],
        ['Locks', 'elections', 'chairbob', 'election.campaign', { name: 'chair', candidate: 'bob', ttl_ms: ttl }],
        ['Services', 'sessions', '60 s', 'session.open', { ttl_ms: ttl }],
        ['Services', 'queues', 'mails1', 'queue.put', { name: 'mails', value: 'hello' }],
        ['Services', 'services', 'shopone:80', 'service.register', { name: 'shop', id: 'one', address: ':80', options: { ttl_ms: ttl } }],
      ]) {
        await page.getByRole('link', { name: title }).click();
        await page.locator('[aria-current="page"]').getByText(title).waitFor();
        const headers = { 'Content-Type': 'application/json' };
        const answer = await fetch(cluster.url(0, `/v1/${method}`), { method: 'POST', headers, body: JSON.stringify(params) });
        assert.ok(answer.ok, await answer.text());
        await page.locator(`[data-panel="${panel}"] tr`).filter({ hasText: text }).waitFor();
      }
    });
  });

  check('a key is set and found in each overlay', async () => {
    await withPage(1, { path: '/overlays' }, async (page) => {
      await until('the ring', async () => (await page.getByRole('cell', { name: 'joined' }).count()) === 5);
      const shares = await page.getByRole('cell', { name: '%' }).allTextContents();
      assert.ok(Math.abs(shares.reduce((sum, share) => sum + parseInt(share, 10), 0) - 100) < 3, `${shares}`);
      for (const overlay of ['dht', 'index', 'flood']) {
        await page.getByLabel('Overlay').selectOption(overlay);
        await page.getByLabel('Key', { exact: true }).fill('song');
        await page.getByLabel('Value to set').fill(`in ${overlay}`);
        await page.getByRole('button', { name: 'Set' }).click();
        await page.getByRole('button', { name: 'Get' }).click();
        await page.getByText(`'song' is 'in ${overlay}'. Route: ${cluster.ports[1]}`).waitFor();
      }
    });
  });

  check('nothing moves for a reader who does not want that', async () => {
    await withPage(0, { reducedMotion: 'reduce' }, async (page) => {
      await write(page, 'without motion');
      await post(page, 'without motion').waitFor();
      const animations = await page.evaluate(() => document.getAnimations().length);
      assert.equal(animations, 0);
    });
  });
});

describe('faults by hand', () => {
  check('the network is cut from the page, the boards differ, and converge', async () => {
    const refused = [/status of 50[34]/];
    await withPage(0, { expected: refused }, async (here) => withPage(4, {}, async (there) => {
      const faults = there.locator('[data-panel="faults"]');
      for (const port of cluster.ports.slice(0, 2)) await faults.getByLabel(`${port}`, { exact: true }).check();
      await faults.getByRole('button', { name: 'Cut', exact: true }).click();
      await faults.getByText('Faulty links: 12').waitFor();
      assert.equal(await faults.locator('tbody tr').count(), 1);
      await here.locator('#cluster .verdict.bad').getByText('cannot reach a majority').waitFor();
      await there.locator('#cluster .verdict.good').getByText('cannot reach a majority; 0 more may fail').waitFor();
      await write(there, 'only with a majority');
      await post(there, 'only with a majority').waitFor();
      assert.equal(await post(here, 'only with a majority').count(), 0);
      await write(here, 'refused where there is none');
      await here.locator('#said.bad').getByText("'heal' the partition").waitFor();
      await here.locator('#live').getByText('▲ stale').waitFor();
      await there.locator('#live').getByText('● live').waitFor();
      for (const path of ['/keys', '/files', '/locks', '/services']) {
        assert.match(await (await fetch(cluster.url(0, path))).text(), /Possibly stale/, path);
      }
      assert.equal(await post(here, 'refused where there is none').count(), 0);
      await write(here, 'said on the smaller side', 'eventual');
      await post(here, 'said on the smaller side', 'eventual').getByText('sent').waitFor();
      await write(there, 'said on the larger side', 'eventual');
      await post(there, 'said on the larger side', 'eventual').waitFor();
      await here.getByText('Boards differ').waitFor();
      assert.equal(await post(there, 'said on the smaller side', 'eventual').count(), 0);
      assert.equal(await post(here, 'said on the larger side', 'eventual').count(), 0);
      await faults.getByRole('button', { name: 'Heal all' }).click();
      await faults.getByText('All links are healthy').waitFor();
      await post(here, 'only with a majority').waitFor();
      await post(there, 'only with a majority').getByText('everywhere').waitFor();
      for (const page of [here, there]) {
        for (const side of ['smaller', 'larger']) {
          await post(page, `said on the ${side} side`, 'eventual').getByText('everywhere').waitFor();
        }
        await page.getByText('All 5 reachable nodes agree').waitFor();
        await page.locator('#live').getByText('● live').waitFor();
      }
    }));
    await cluster.isReady();
  });

  check('one link is made slow, in one direction', async () => {
    await withPage(1, {}, async (page) => {
      const faults = page.locator('[data-panel="faults"]');
      await faults.getByLabel('From').selectOption(`${cluster.ports[2]}`);
      await faults.getByLabel('to', { exact: true }).selectOption(`${cluster.ports[3]}`);
      await faults.getByLabel('is', { exact: true }).selectOption('delay');
      await faults.getByRole('button', { name: 'Apply' }).click();
      await faults.getByRole('cell', { name: '200 ms late' }).waitFor();
      await faults.getByRole('button', { name: 'Heal all' }).click();
      await faults.getByText('All links are healthy').waitFor();
    });
  });
});

describe('other sites', () => {
  check('a page of another site cannot post here', async () => {
    const evil = createServer((request, response) => {
      response.setHeader('Content-Type', 'text/html');
      response.end(`<form method="post" action="${cluster.url(0, '/board')}"><input name="entry" value="from elsewhere">
        </form><script>document.forms[0].submit()</script>`);
    });
    await new Promise((resolve) => { evil.listen(0, '127.0.0.1', resolve); });
    const context = await browser.newContext();
    try {
      const page = await context.newPage();
      await page.goto(`http://127.0.0.1:${evil.address().port}/`);
      await page.waitForURL(cluster.url(0, '/board'));
      assert.match(await page.content(), /cross-origin requests are not allowed/);
      assert.ok(!(await cluster.board(0)).some(({ text }) => text === 'from elsewhere'));
    } finally {
      await context.close();
      evil.close();
    }
  });
});

describe('for everybody', () => {
  for (const colorScheme of ['light', 'dark']) {
    for (const [size, viewport] of [['projector', SIZES.projector], ['phone', SIZES.phone]]) {
      check(`accessible and whole: ${size}, ${colorScheme}`, async () => {
        await withPage(0, { viewport, colorScheme }, async (page) => {
          await page.locator('.post details summary').first().click();
          await assertAccessible(page);
          // The other pages have the same parts, so each size is checked in one scheme.
          if ((size === 'phone') !== (colorScheme === 'dark')) return;
          for (const name of ['dashboard', 'keys', 'files', 'locks', 'services', 'overlays']) {
            await page.goto(cluster.url(0, `/${name}`));
            await assertAccessible(page);
            await page.screenshot({ path: join(WORK, `${name}-${size}.png`), fullPage: true });
          }
        });
      });
    }
  }

  check('on a phone, tables keep their words whole and the guide has the navigation', async () => {
    await withPage(0, { viewport: SIZES.phone }, async (page) => {
      for (const path of ['/dashboard', '/overlays', '/guide/algorithms']) {
        await page.goto(cluster.url(0, path));
        const broken = await page.evaluate(() => [...document.querySelectorAll('table :not(.sr)')]
          .flatMap((element) => [...element.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE))
          .flatMap((text) => [...text.data.matchAll(/\w+/g)].filter(({ 0: word, index }) => {
            const range = new Range();
            range.setStart(text, index);
            range.setEnd(text, index + word.length);
            return range.getClientRects().length > 1;
          })));
        assert.deepEqual(broken, [], path);
      }
      assert.deepEqual(await page.locator('.top nav a').allTextContents(), ['Tour', 'Stage', 'Explorer', 'Museum', 'Store', 'Guide']);
      await assertAccessible(page);
    });
  });

  check('the page of methods is accessible', async () => {
    const context = await browser.newContext({ viewport: DESKTOP });
    try {
      const page = await context.newPage();
      await page.goto(cluster.url(0, '/RPC2'));
      await assertAccessible(page);
    } finally {
      await context.close();
    }
  });
});

describe('operations', () => {
  check('a real parser reads the metrics', async () => {
    // A stall may just have brought an election.
    const text = await until('metrics with a leader', async () => {
      const scraped = await (await fetch(cluster.url(0, '/metrics'))).text();
      return /^synod_server_has_leader 1$/m.test(scraped) && scraped;
    });
    const program = `
import sys
from prometheus_client.parser import text_string_to_metric_families
families = {family.name: family for family in text_string_to_metric_families(sys.stdin.read())}
assert families["synod_server_has_leader"].samples[0].value == 1
assert families["synod_server_proposals_committed"].type == "counter"
fsync = families["synod_disk_wal_fsync_duration_seconds"]
assert fsync.type == "histogram"
buckets = [sample.value for sample in fsync.samples if sample.name.endswith("_bucket")]
assert buckets == sorted(buckets) and len(buckets) > 10
count = [sample.value for sample in fsync.samples if sample.name.endswith("_count")]
assert count == [buckets[-1]] and count[0] > 0
assert len(families["synod_network_peer_sent_bytes"].samples) == 4
print(len(families))
`;
    const families = Number(execFileSync('/usr/bin/python3', ['-c', program], { input: text, encoding: 'utf8' }));
    assert.ok(families > 20, `${families} families`);
  });
});
