// The explorer's selected message or node, and the actions that apply to it.

// The verb of the choice, the button, and its explanation.
const FOR_MESSAGE = [
  ['deliver', 'Deliver', 'It arrives now'],
  ['drop', 'Drop', 'It is lost'],
  ['double', 'Duplicate', 'A second copy is put in flight'],
  ['delay', 'Delay', '"Deliver all" and "Run" leave it in flight'],
  ['interrupt', 'Interrupt', 'It arrives, and its receiver crashes before its disk has synced'],
];
const RESTART = ['restart', 'Restart', 'It restarts from its persistent state'];
const FOR_NODE = [
  ['crash', 'Crash', 'It loses its volatile state and unsynced writes'],
  RESTART,
  ['timeout', 'Timeout', 'Only its clock runs, until it sends something'],
  ['cut', 'Cut off', 'All its links are cut'],
];

const network = document.getElementById('network');
const actions = document.getElementById('actions');
let selected = null;

function actionsOf(target) {
  if (target.dataset.node) return target.closest('.is-down') ? [RESTART] : FOR_NODE;
  return FOR_MESSAGE.filter(([verb]) => verb !== 'delay' || !target.matches('.delayed'));
}

function select(target) {
  if (selected) selected.ariaPressed = false;
  selected = target;
  const { flight, node } = target?.dataset ?? {};
  for (const wire of network.querySelectorAll('.wire')) {
    wire.classList.toggle('faded', Boolean(flight) && !flight.startsWith(`${wire.dataset.link} `));
  }
  if (!target) {
    actions.textContent = network.querySelector('.flight')
      ? 'Select a message or a node. A second click delivers the message.'
      : 'Press Call, or select a node.';
    return;
  }
  target.ariaPressed = true;
  if (node) document.getElementById('callee').value = node;
  actions.replaceChildren(...actionsOf(target).map(([verb, textContent, title]) => {
    const [className, ariaLabel] = [verb === 'deliver' ? '' : 'plain', `${textContent} ${flight ?? node}`];
    const button = Object.assign(document.createElement('button'), { textContent, title, className, ariaLabel });
    button.dataset.choice = `${verb} ${flight ?? node}`;
    return button;
  }));
  actions.firstChild.focus({ preventScroll: true });
}

/** Shows a new picture. The keyboard's focus moves to the same node, or else to the next message. */
export function drawNetwork(html) {
  const hadFocus = [network, actions].some((part) => part.contains(document.activeElement));
  const next = [`[data-node="${selected?.dataset.node}"]`, '.flight', '[data-node]'];
  network.innerHTML = html;
  network.style.setProperty('--count', network.querySelectorAll('.node').length);
  select(null);
  if (hadFocus) next.map((selector) => network.querySelector(selector)).find(Boolean).focus({ preventScroll: true });
}

network.addEventListener('click', ({ target }) => {
  const clicked = target.closest('.flight') ?? target.closest('.node')?.querySelector('[data-node]') ?? null;
  if (clicked?.dataset.flight && clicked === selected) actions.firstChild.click();
  else select(clicked === selected ? null : clicked);
});

document.addEventListener('keydown', ({ key }) => {
  if (key !== 'Escape') return;
  selected?.focus();
  select(null);
});
