// The explorer's page. The program has the run; this script posts actions and draws the answers.

import { drawNetwork } from './selection.js';

/** How long Play shows a step. */
const PACE_MS = 1200;

const $ = (id) => document.getElementById(id);
const main = document.querySelector('main');
const exhibits = await (await fetch(`${location.origin}/museum`)).json();

let view;
let queue = Promise.resolve();
let waiting = 0;
let player = null;

// Talking to the program.

/** Runs a task after all earlier ones, so that each sees the view that the last one left. */
function enqueue(task) {
  waiting += 1;
  main.setAttribute('aria-busy', true);
  queue = queue.then(task).catch((error) => {
    pause();
    $('error').textContent = error.message;
  }).finally(() => {
    waiting -= 1;
    main.setAttribute('aria-busy', waiting > 0);
  });
}

/** The same for something that the reader does, which ends Play. */
function act(task) {
  enqueue(() => {
    pause();
    return task();
  });
}

async function post(action, details = {}) {
  const reply = await fetch(`${location.origin}/explore/act`, { method: 'POST', body: JSON.stringify({ action, ...details }) }).catch(() => {
    throw new Error('Synod is not responding. Restart it and open the address that it prints.');
  });
  if (!reply.ok) throw new Error(`Nothing was changed: ${await reply.text()}`);
  const answer = await reply.json();
  draw(answer);
  return answer;
}

const go = (position) => post('go', { position: Math.max(0, Math.min(position, view.length)) });

function play() {
  $('play').textContent = 'Pause';
  player = setInterval(() => enqueue(async () => {
    if (player) await go(view.position + 1);
    if (view.position === view.length) pause();
  }), PACE_MS);
}

function pause() {
  clearInterval(player);
  player = null;
  $('play').textContent = 'Play';
}

async function follow() {
  await post('follow');
  scrollTo(0, 0);
  play();
}

// Drawing.

function element(name, attributes, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) if (value !== false) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

/** Replaces the items of a list. The keyboard's focus stays at its place, or as near as possible. */
function fill(list, items) {
  const row = [...list.children].findIndex((item) => item.contains(document.activeElement));
  const buttons = (at) => [...list.children[at]?.querySelectorAll('button') ?? []];
  const column = buttons(row).indexOf(document.activeElement);
  list.replaceChildren(...items);
  if (row < 0) return;
  const near = buttons(Math.min(row, items.length - 1));
  [near[column], ...near].find((target) => target && !target.disabled)?.focus({ preventScroll: true });
}

/** Gives a menu its options, as values and texts. */
function offer(select, options) {
  select.replaceChildren(...options.map(([key, text = key]) => new Option(text, key)));
}

function draw(answer) {
  const before = view;
  ({ view } = answer);
  const setup = (of) => `${of?.protocol} ${of?.nodes.length} ${of?.mistake}`;
  const isSameCluster = setup(before) === setup(view);
  if (!isSameCluster) drawSetup();
  if (!isSameCluster || String(before?.requests) !== String(view.requests)) drawArgument();
  $('error').textContent = '';
  $('heal').hidden = view.cuts.length === 0;
  $('settle').disabled = view.flights.every(({ delayed }) => delayed);
  drawOffer(answer);
  drawSteps(answer);
  drawInvariants();
  // The program has escaped all texts in these.
  drawNetwork(answer.scene);
  $('lanes').innerHTML = answer.lanes;
  $('picture').innerHTML = answer.picture;
  $('sheet').scrollTop = 0;
}

function drawSetup() {
  $('protocol').value = view.protocol;
  $('size').value = view.nodes.length;
  drawMistakes();
  $('mistake').value = view.mistake ?? '';
  const ids = view.nodes.map(({ id }) => [id]);
  offer($('callee'), ids);
  offer($('one'), ids);
  offer($('other'), [['', 'all'], ...ids]);
  offer($('verb'), view.requests.map(([verb]) => [verb]));
  offer($('goal'), view.goals);
  const exhibit = exhibits.find(({ name }) => name === view.mistake);
  $('exhibit').hidden = !exhibit;
  $('background').hidden = !exhibit;
  for (const part of ['title', 'mistake', 'explanation', 'paper']) $(`exhibit-${part}`).textContent = exhibit?.[part];
}

function drawMistakes() {
  const fitting = exhibits.filter(({ protocol }) => protocol === $('protocol').value);
  offer($('mistake'), [['', 'No mistake'], ...fitting.map(({ name, title }) => [name, title])]);
}

function drawArgument() {
  const [, example] = view.requests.find(([verb]) => verb === $('verb').value);
  $('argument').hidden = example === null;
  $('argument').value = example ?? '';
}

function drawOffer({ notes, way }) {
  $('offer').hidden = notes.length === 0;
  $('notes').textContent = notes.join(' ');
  $('way').replaceChildren(...way.map((choice) =>
    element('li', {}, element('code', {}, choice), choice === 'settle' ? ' (Deliver all)' : '')));
  $('follow').hidden = way.length === 0;
}

function drawSteps({ sentences, effects }) {
  const { position, length, steps, instance } = view;
  $('undo').disabled = position === 0;
  $('redo').disabled = position === length;
  $('play').disabled = length === 0;
  $('position').max = length;
  // While more actions wait, the reader may still be dragging it.
  if (waiting <= 1) $('position').value = position;
  const about = instance && instance !== 'default' ? `, instance ${instance}` : '';
  $('where').textContent = `Step ${position} of ${length}, at ${view.ticks * 10} ms${about}`;
  const now = steps.find((step) => step.position === position);
  $('sentence').innerHTML = sentences[steps.indexOf(now)];
  $('effects').innerHTML = position === 0 && length > 0 ? 'Or press Play or Redo to see this run.' : effects;
  fill($('steps'), steps.map((step, at) => element('li', { value: step.position },
    element('button', { 'data-position': step.position, 'aria-current': step === now && 'step' },
      Object.assign(element('span', {}), { innerHTML: sentences[at] }),
      step.broken && steps[at - 1]?.broken === false ? element('b', {}, ' ✗\u00a0violation') : ''),
    ...step.alternatives.map(([choice, sentence]) =>
      element('button', { 'data-position': step.position - 1, 'data-choice': choice }, `Other branch: ${sentence}`)))));
  $('steps').scrollTop = $('steps').querySelector('[aria-current]').offsetTop - $('steps').clientHeight / 2;
}

function drawInvariants() {
  const { violation, invariants, conflict } = view;
  const verdict = violation
    ? `✗ Step ${violation.position} violates “${violation.rule}”`
    : `✓ All ${invariants.length} invariants hold`;
  const comfort = conflict && !violation && 'That is safe: a majority has promised to reject the older epoch.';
  const details = [violation && `${violation.what}.`, conflict, comfort].filter(Boolean);
  $('checked').classList.toggle('bad', Boolean(violation));
  $('checked').replaceChildren(element('strong', {}, verdict), ...details.map((text) => element('p', {}, text)));
  $('invariants').replaceChildren(...invariants.map((rule) => {
    if (!violation) return element('li', {}, `✓ ${rule}`);
    return element('li', {}, rule === violation.rule ? element('b', {}, `✗ ${rule}`) : `? ${rule}`);
  }));
}

// What the reader does.

function on(id, type, task) {
  $(id).addEventListener(type, (event) => {
    event.preventDefault();
    act(task);
  });
}

document.addEventListener('click', ({ target }) => {
  const data = target.closest('[data-position], [data-choice]')?.dataset;
  if (!data) return;
  act(async () => {
    if (data.position) await go(Number(data.position));
    if (data.choice) await post('choose', { choice: data.choice });
  });
});

document.addEventListener('keydown', ({ key, target, altKey, metaKey }) => {
  const by = { ArrowLeft: -1, ArrowRight: 1 }[key];
  if (by && !altKey && !metaKey && !target.closest('input, select, #sheet')) act(() => go(view.position + by));
});

on('undo', 'click', () => go(view.position - 1));
on('redo', 'click', () => go(view.position + 1));
on('position', 'input', () => go($('position').valueAsNumber));
on('follow', 'click', follow);
on('correct', 'click', () => post('correct'));
on('call', 'submit', () => post('choose', { choice: `${$('verb').value} ${$('callee').value} ${$('argument').value}` }));
on('cut', 'submit', () => post('choose', { choice: `cut ${$('one').value} ${$('other').value}` }));
on('setup', 'submit', () =>
  post('new', { protocol: $('protocol').value, nodes: $('size').valueAsNumber, mistake: $('mistake').value || null }));
on('find', 'submit', async () => {
  drawOffer({ notes: ['Searching…'], way: [] });
  scrollTo(0, 0);
  const { way } = await post('find', { goal: $('goal').value });
  if (way.length > 0) await follow();
});
on('file', 'change', async () => {
  const text = await $('file').files[0].text();
  // So that the same file can be opened again.
  $('file').value = '';
  await post('open', { text });
});
$('play').addEventListener('click', () => (player ? pause() : act(async () => {
  if (view.position === view.length) await go(0);
  play();
})));
$('open').addEventListener('click', () => $('file').click());
$('protocol').addEventListener('change', drawMistakes);
$('verb').addEventListener('change', drawArgument);

const exhibit = new URLSearchParams(location.search).get('exhibit');
// A reload must not discard the steps taken since.
if (exhibit) history.replaceState(null, '', location.href.split('?')[0]);
act(() => post('look'));
if (exhibit) act(() => post('exhibit', { name: exhibit }));
