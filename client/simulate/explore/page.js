// The page of `synod explore`. The program has the run; this script posts actions and draws the answers.

import { drawRing, tone } from './ring.js';

/** How long Play shows a step. */
const PACE_MS = 1200;
/** What can happen to a message: the verb of the choice, the button, and its explanation. */
const HANDLINGS = [
  ['deliver', 'Deliver', 'It arrives now'],
  ['drop', 'Drop', 'It is lost'],
  ['double', 'Duplicate', 'A second copy is put in flight'],
  ['delay', 'Delay', '"Deliver all" and "Run" leave it in flight'],
  ['interrupt', 'Interrupt', 'It arrives, and its receiver crashes before its disk has synced'],
];

const $ = (id) => document.getElementById(id);
const main = document.querySelector('main');
const exhibits = await (await fetch('/museum')).json();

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
  const reply = await fetch('/act', { method: 'POST', body: JSON.stringify({ action, ...details }) }).catch(() => {
    throw new Error('synod explore is not responding. Restart it and open the address that it prints.');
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
function fill(list, items, fallback) {
  const row = [...list.children].findIndex((item) => item.contains(document.activeElement));
  const buttons = (at) => [...list.children[at]?.querySelectorAll('button') ?? []];
  const column = buttons(row).indexOf(document.activeElement);
  list.replaceChildren(...items);
  if (row < 0) return;
  const near = buttons(Math.min(row, items.length - 1));
  [near[column], ...near, fallback].find((target) => target && !target.disabled)?.focus({ preventScroll: true });
}

/** Gives a menu its options, as values and texts. */
function offer(select, options) {
  select.replaceChildren(...options.map(([key, text = key]) => new Option(text, key)));
}

function draw(answer) {
  const before = view;
  ({ view } = answer);
  // Heartbeats come last, or they would hide the messages that matter.
  view.flights.sort((one, other) => one.routine - other.routine);
  const setup = (of) => `${of?.protocol} ${of?.nodes.length} ${of?.mistake}`;
  const isSameCluster = setup(before) === setup(view);
  if (!isSameCluster) drawSetup();
  if (!isSameCluster || String(before?.requests) !== String(view.requests)) drawArgument();
  $('error').textContent = '';
  $('heal').disabled = view.cuts.length === 0;
  drawOffer(answer);
  drawSteps();
  drawInvariants();
  fill($('nodes'), view.nodes.map((node, at) => nodeCard(node, isSameCluster ? before.nodes[at] : node)));
  drawFlights();
  drawRing($('network'), view);
  // The program has escaped all texts in these.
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

function drawSteps() {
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
  $('sentence').textContent = now.sentence;
  $('effects').textContent = position === 0 && length > 0 ? 'Or press Play or Redo to see this run.' : now.effects.join(' ');
  fill($('steps'), steps.map((step, at) => element('li', { value: step.position },
    element('button', { 'data-position': step.position, 'aria-current': step === now && 'step' },
      step.sentence, step.broken && steps[at - 1]?.broken === false ? element('b', {}, ' ✗\u00a0violation') : ''),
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

function nodeCard({ id, status, cells }, before) {
  const button = (text, title, disabled) => element('button',
    { 'data-choice': `${text.toLowerCase()} ${id}`, 'aria-label': `${text} ${id}`, title, disabled }, text);
  return element('li', { class: `is-${status}`, 'data-node': id },
    element('p', {}, element('strong', {}, id), ' ', element('span', {}, status)),
    element('dl', {}, ...cells.flatMap(([name, value], at) => [
      element('dt', {}, name),
      element('dd', { class: value === 'none' && 'is-none' },
        before.cells[at]?.[1] === value ? value : element('mark', {}, value)),
    ])),
    element('div', { class: 'line' },
      button('Crash', 'It loses its volatile state and unsynced writes', status === 'down'),
      button('Restart', 'It restarts from its persistent state', false),
      button('Timeout', 'Only its clock runs, until it sends something', status === 'down')));
}

function drawFlights() {
  const { flights } = view;
  $('flights-title').textContent = `In flight: ${flights.length}`;
  $('quiet').hidden = flights.length > 0;
  $('settle').disabled = flights.every(({ delayed }) => delayed);
  fill($('flights'), flights.map((flight, at) => element('li', { class: tone(flight) },
    element('span', { class: 'number' }, at + 1),
    element('p', {}, element('small', {}, `${flight.from}→${flight.to} `), flight.text, flight.delayed ? ', delayed' : ''),
    element('div', { class: 'line' }, ...HANDLINGS.map(([verb, text, title]) => element('button', {
      'data-choice': `${verb} ${flight.name}`,
      'aria-label': `${text} ${flight.name}`,
      class: verb === 'deliver' && 'first',
      disabled: verb === 'delay' && flight.delayed,
      title,
    }, text))))), $('flights-title'));
}

// What the reader does.

function on(id, type, task) {
  $(id).addEventListener(type, (event) => {
    event.preventDefault();
    act(task);
  });
}

document.addEventListener('click', ({ target }) => {
  const data = target.closest('[data-position], [data-choice], [data-exhibit]')?.dataset;
  if (!data) return;
  $('museum').close();
  act(async () => {
    if (data.exhibit) await post('exhibit', { name: data.exhibit });
    if (data.position) await go(Number(data.position));
    if (data.choice) await post('choose', { choice: data.choice });
  });
});

document.addEventListener('keydown', ({ key, target, altKey, metaKey }) => {
  const by = { ArrowLeft: -1, ArrowRight: 1 }[key];
  if (by && !altKey && !metaKey && !target.closest('input, select, dialog, #sheet')) act(() => go(view.position + by));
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
$('visit').addEventListener('click', () => $('museum').showModal());
$('protocol').addEventListener('change', drawMistakes);
$('verb').addEventListener('change', drawArgument);

$('exhibits').append(...exhibits.map(({ name, title, protocol, mistake }) => element('li', {},
  element('button', { 'data-exhibit': name },
    element('small', {}, $('protocol').querySelector(`[value="${protocol}"]`).text), element('strong', {}, title), mistake))));
act(() => post('look'));
