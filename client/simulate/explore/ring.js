// Draws the nodes on a ring, their links, and each message in flight as a numbered arrowhead on its link.

const RADIUS = { x: 140, y: 112 };
/** The part of a link on which messages stand. The oldest is nearest to its receiver. */
const TRACK = { from: 0.24, to: 0.74, gap: 0.17 };
/** How far to the right of its link a message stands, so that the two directions do not meet. */
const LANE = 11;

function shape(name, attributes, ...children) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

/** The classes that give a message its colour, in the drawing and in the list, as the diagram does. */
export function tone({ text, routine, delayed }) {
  const kind = text.split('(')[0].toLowerCase();
  const tones = [['refusal', /reject|abort/], ['write', /accept|store|spread/], ['commit', /commit/], ['election', /bully/]];
  const [name] = tones.find(([, pattern]) => pattern.test(kind)) ?? ['request'];
  return `is-${routine ? 'routine' : name}${delayed ? ' is-delayed' : ''}`;
}

/** Where the message with this rank stands among `count` on one link, and in which direction it points. */
function spot(from, to, rank, count) {
  if (from === to) {
    const side = from.x < -1 ? -1 : 1;
    return { x: from.x + side * 38, y: from.y - (rank * 30) / count, angle: side < 0 ? 0 : Math.PI };
  }
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const part = TRACK.from + (count - 1 - rank) * Math.min(TRACK.gap, (TRACK.to - TRACK.from) / count) + 0.08;
  return {
    x: from.x + (to.x - from.x) * part - LANE * Math.sin(angle),
    y: from.y + (to.y - from.y) * part + LANE * Math.cos(angle),
    angle,
  };
}

export function drawRing(svg, { nodes, flights, cuts }) {
  const places = new Map(nodes.map(({ id }, at) => {
    const angle = (2 * Math.PI * at) / nodes.length;
    return [id, { x: RADIUS.x * Math.sin(angle), y: -RADIUS.y * Math.cos(angle) }];
  }));
  const pairs = nodes.flatMap((one, at) => nodes.slice(at + 1).map((other) => [one.id, other.id]));
  const isCut = (pair) => cuts.some((cut) => pair.every((id) => cut.includes(id)));
  const links = pairs.map((pair) => {
    const [one, other] = pair.map((id) => places.get(id));
    return shape('line', { x1: one.x, y1: one.y, x2: other.x, y2: other.y, class: isCut(pair) ? 'is-cut' : '' });
  });
  const discs = nodes.map(({ id, status }) => {
    const { x, y } = places.get(id);
    return shape('g', { class: `disc is-${status}`, transform: `translate(${x} ${y})` },
      shape('circle', { r: 23 }), shape('text', {}, id));
  });
  const messages = flights.map((flight, at) => {
    const onLink = flights.filter(({ from, to }) => from === flight.from && to === flight.to);
    const { x, y, angle } = spot(places.get(flight.from), places.get(flight.to), onLink.indexOf(flight), onLink.length);
    const size = flight.routine ? 0.5 : 1.15;
    const attributes = { class: `token ${tone(flight)}`, transform: `translate(${x} ${y}) scale(${size})` };
    return shape('g', { ...attributes, 'data-choice': `deliver ${flight.name}` },
      shape('title', {}, `${flight.from} → ${flight.to}: ${flight.text}`),
      shape('path', { d: 'M5 -7.5A9 9 0 1 0 5 7.5L16 0Z', transform: `rotate(${(angle * 180) / Math.PI})` }),
      shape('text', {}, flight.routine ? '' : at + 1));
  });
  svg.replaceChildren(...links, ...discs, ...messages.reverse());
  const cut = pairs.filter(isCut).map((pair) => pair.join(' and ')).join(', ') || 'none';
  svg.setAttribute('aria-label', `Nodes: ${nodes.length}. Messages in flight: ${flights.length}. Cut links: ${cut}.`);
}
