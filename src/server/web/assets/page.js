// Keeps the page up to date, and sends its forms in the background. Without this script the page works the same, but
// the user has to reload it.

import { cutByDragging } from './cutting.js';
import { Stage } from './stage.js';

const POLL_MS = 1000;
const QUIET_MS = 6000;
// The panels that show one instance of Paxos.
const OF_AN_INSTANCE = ['stage', 'xray', 'acceptors'];

const body = document.body;

// The page's address may contain a name and a secret. Fetch refuses such addresses, and relative ones would inherit
// them. The browser sends the credentials in any case.
const at = (path) => new URL(path, location.origin).href;
const isStale = () => Boolean(document.querySelector('.panel [data-stale]'));
// The stream may never have seen a brief election during which this page was drawn, so such a page requests all panels.
// So does the stage, which shows the brief states of every node.
let after = isStale() || document.getElementById('stage') ? '' : body.dataset.after;

// Answers may arrive out of order. For each element this map holds the number of the last request whose answer is
// shown.
const answered = new Map();
let requests = 0;

// Starts a request. The function that it returns tells whether the answer is newer than the one that is shown.
function request(what) {
  requests += 1;
  const number = requests;
  return () => {
    if (number < answered.get(what)) return false;
    answered.set(what, number);
    return true;
  };
}

// Messages of the page itself.

const live = document.getElementById('live');

let connection = ['', ''];

function tell(text, kind) {
  connection = [text, kind];
  const warns = kind === 'on' && isStale();
  const shown = warns ? '▲ stale' : text;
  // A screen reader would announce the same text again.
  if (live.textContent !== shown) live.textContent = shown;
  live.className = `live ${kind}`;
  live.classList.toggle('warns', warns);
}

const said = document.getElementById('said');
let quiet = 0;
said.addEventListener('click', () => say('', false));

function say(text, isBad) {
  said.textContent = text;
  said.classList.toggle('bad', isBad);
  said.classList.toggle('floating', said.parentElement.getBoundingClientRect().top < 0);
  clearTimeout(quiet);
  // An error stays until the next message.
  if (!isBad) quiet = setTimeout(() => { said.textContent = ''; }, QUIET_MS);
}

// Panels: the server draws them, and this script replaces only the parts that have changed. The focus, typed text and
// opened details stay.

const keyOf = (node) => (node.nodeType === Node.ELEMENT_NODE ? node.dataset.key ?? node.id : '');

// The forms that wait for an answer.
const sending = new WeakSet();

function morphChildren(old, fresh) {
  const known = new Map([...old.children].filter(keyOf).map((child) => [keyOf(child), child]));
  let at = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const key = keyOf(child);
    let match = key ? known.get(key) : at;
    if (match && !key && keyOf(match)) match = null;
    if (match && match.nodeName === child.nodeName) {
      if (match !== at) old.insertBefore(match, at);
      morph(match, child);
      at = match.nextSibling;
    } else {
      old.insertBefore(child, at);
      if (key && child.classList?.contains('post')) child.classList.add('fresh');
    }
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

function morph(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  // A select element that has the focus stays as it is.
  if (old.nodeName === 'SELECT' && old === document.activeElement) return;
  // A form that waits for an answer stays disabled.
  const isSending = old.form && sending.has(old.form);
  for (const { name } of [...old.attributes]) {
    if (name === 'open' || (name === 'disabled' && isSending)) continue;
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  morphChildren(old, fresh);
}

async function show({ panel, html }) {
  const element = document.querySelector(`[data-panel="${panel}"]`);
  if (!element) return;
  const pinned = body.dataset.pinned;
  if (OF_AN_INSTANCE.includes(panel) && pinned) {
    const isNewest = request(panel);
    const answer = await fetch(at(`/panel/${panel}?instance=${encodeURIComponent(pinned)}`));
    if (!answer.ok) return;
    html = await answer.text();
    if (!isNewest()) return;
  }
  const template = document.createElement('template');
  template.innerHTML = html;
  const posts = element.querySelector('.posts');
  const follows = !posts || isAtEnd(posts);
  morphChildren(element, template.content);
  tell(...connection);
  if (follows) scrollToEnd(element);
}

// The newest posts are at the end. A list that was scrolled to the end stays there.

const isAtEnd = (posts) => posts.scrollTop + posts.clientHeight >= posts.scrollHeight - 8;

function scrollToEnd(element) {
  element.querySelectorAll('.posts').forEach((posts) => { posts.scrollTop = posts.scrollHeight; });
}

// Changes come as a stream of events. If there is no stream, the page polls once a second.

let polling = 0;
// The number of times that polling was started or stopped.
let polls = 0;
const address = () => at(`/live?after=${encodeURIComponent(after)}`);

// The version of each panel that is shown. The stream may repeat a panel for another page.
const versions = new Map();
let life = '';

function heard({ kind, id, data }) {
  if (kind === 'open') {
    stopPolling();
    tell('● live', 'on');
  } else if (kind === 'panel') {
    const [start, version] = id.split('.');
    if (start !== life) versions.clear();
    life = start;
    const news = JSON.parse(data);
    if (Number(version) <= versions.get(news.panel)) return;
    versions.set(news.panel, Number(version));
    after = id;
    show(news);
  } else if (kind === 'refused') {
    stopPolling();
    poll();
  } else {
    tell('○ disconnected, retrying', 'off');
  }
}

// With shared workers, all pages of a node share one stream.
function shared() {
  const worker = new SharedWorker(at(`/assets/live.js${new URL(import.meta.url).search}`));
  // The worker exists, but the browser cannot or may not load its script.
  worker.addEventListener('error', () => {
    worker.port.close();
    stream = asking;
    if (isListening) stream.open();
  }, { once: true });
  worker.port.addEventListener('message', ({ data }) => { if (isListening) heard(data); });
  worker.port.start();
  return {
    open: () => worker.port.postMessage({ shown: true, after }),
    close: () => worker.port.postMessage({ shown: false }),
  };
}

// Without shared workers the pages poll: one stream for each page would use up the browser's connections to the server.
const asking = { open: () => poll(), close: () => stopPolling() };

// Some browsers define shared workers but refuse to create one, for example in private windows.
function openStream() {
  try {
    return 'SharedWorker' in window ? shared() : asking;
  } catch {
    return asking;
  }
}

let stream = openStream();
let isListening = false;

// A hidden page needs no changes.
function listen() {
  stopPolling();
  if (isListening) stream.close();
  isListening = !document.hidden;
  if (isListening) stream.open();
}

document.addEventListener('visibilitychange', listen);
addEventListener('pageshow', (event) => { if (event.persisted) listen(); });
addEventListener('pagehide', () => {
  stopPolling();
  isListening = false;
  stream.close();
});

// Also ignores the answer to a pending request, which would be older than later changes.
function stopPolling() {
  clearTimeout(polling);
  polls += 1;
}

async function poll() {
  const number = polls;
  try {
    const answer = await fetch(address(), { headers: { Accept: 'application/json' } });
    if (!answer.ok) throw new Error(answer.statusText);
    const news = await answer.json();
    if (number !== polls) return;
    after = news.id;
    news.panels.forEach(show);
    tell('◐ polling every second', 'on');
  } catch {
    if (number !== polls) return;
    tell('○ disconnected, retrying', 'off');
  }
  if (isListening) polling = setTimeout(poll, POLL_MS);
}

// Forms.

const stage = document.getElementById('stage') && new Stage(at);

async function post(action, fields) {
  let text = 'No response from this node; the outcome is unknown.';
  try {
    const answer = await fetch(at(action), {
      method: 'POST',
      body: new URLSearchParams(fields),
      headers: { Accept: 'application/json' },
    });
    text = await answer.text() || answer.statusText;
    return JSON.parse(text);
  } catch {
    return { ok: false, message: text };
  }
}

// Sends a form, and tells the user what became of it. Returns whether it succeeded.
async function send(action, fields) {
  const isNewest = request('said');
  const isRace = action === '/race';
  if (action === '/lab') stage?.showNow();
  const answer = post(action, fields);
  const { ok, message, notice = '' } = await (isRace ? stage.awaitRace(answer) : answer);
  // An error is always shown, even if a newer request was answered before. The end of a race is for the stage to tell.
  // A scenario's notice describes the lab after its last step.
  const isEarly = ok && isRace && new URLSearchParams(fields).has('scenario') && !stage.isNow;
  if (isEarly) {
    stage.onEnd = () => isNewest() && say(notice, false);
    stage.onRewind = () => said.textContent === notice && say('', false);
  }
  const text = ok && isRace ? notice : message;
  if (isNewest() || !ok) say(isEarly ? '' : text, !ok);
  return ok;
}

const token = document.querySelector('.controls [name="token"]')?.value;
if (token) cutByDragging(document.getElementById('stage'), (fields) => send('/lab', { token, ...fields }));

// Removes the sent text from a field, and keeps the text that was typed after it.
function clear(input, sent) {
  const { value } = input;
  if (value === sent) {
    input.value = '';
  } else if (sent && value.startsWith(sent)) {
    const { selectionStart, selectionEnd } = input;
    input.value = value.slice(sent.length);
    const moved = [selectionStart, selectionEnd].map((place) => Math.max(0, place - sent.length));
    if (input === document.activeElement) input.setSelectionRange(...moved);
  }
}

const FLEETING = '[data-clear], input[name="entry"], input[name="value"]';

document.addEventListener('submit', async (event) => {
  const form = event.target;
  if (!('live' in form.dataset)) return;
  event.preventDefault();
  // The user pressed Enter again before the answer arrived.
  if (sending.has(form)) return;
  const fields = new FormData(form, event.submitter);
  const inputs = [...form.querySelectorAll('input, textarea, select')];
  const sent = new Map(inputs.map((input) => [input, input.value]));
  const buttons = [...form.querySelectorAll('button')];
  sending.add(form);
  const focused = document.activeElement;
  buttons.forEach((button) => { button.disabled = true; });
  const isDone = await send(form.getAttribute('action'), fields);
  sending.delete(form);
  buttons.forEach((button) => { button.disabled = false; });
  // A button loses the focus while it is disabled.
  if (document.activeElement === body) focused.focus({ preventScroll: true });
  if (!isDone) return;
  const isAsSent = inputs.every((input) => input.value === sent.get(input));
  const details = form.closest('details:not(.controls-panel)');
  // If the user has continued typing, the focus and the open form stay as they are.
  if (details && isAsSent) {
    const hasFocus = details.contains(document.activeElement) || document.activeElement === body;
    details.open = false;
    if (hasFocus) details.querySelector('summary').focus();
  }
  form.querySelectorAll(FLEETING).forEach((input) => clear(input, sent.get(input)));
});

scrollToEnd(document);
listen();
