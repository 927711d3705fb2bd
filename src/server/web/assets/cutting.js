// Cuts links by dragging on the stage. A line down between two nodes parts the cluster there; a line from one node to
// another cuts their link. Buttons and forms do the same for the keyboard.

// A shorter drag is a click.
const LEAST_PX = 40;

/** `cut` sends the fields of a form to the lab. */
export function cutByDragging(stage, cut) {
  stage.addEventListener('pointerdown', (start) => {
    const scene = start.target.closest('.scene');
    if (!scene || start.button !== 0 || start.target.closest('form')) return;
    const nodes = [...scene.querySelectorAll('.node:not(.client)')].map((node) => ({ id: node.dataset.key, box: node.getBoundingClientRect() }));
    const line = stage.appendChild(Object.assign(document.createElement('div'), { className: 'cutting' }));
    const drag = new AbortController();
    const on = (kind, listener) => addEventListener(kind, listener, { signal: drag.signal });
    drag.signal.addEventListener('abort', () => line.remove());
    on('pointermove', ({ x, y }) => Object.assign(line.style, {
      left: `${start.x}px`,
      top: `${start.y}px`,
      width: `${Math.hypot(x - start.x, y - start.y)}px`,
      rotate: `${Math.atan2(y - start.y, x - start.x)}rad`,
    }));
    on('keydown', ({ key }) => { if (key === 'Escape') drag.abort(); });
    on('pointercancel', () => drag.abort());
    on('pointerup', (end) => {
      drag.abort();
      const fields = meaning(nodes, start, end);
      if (fields) cut(fields);
    });
  });
}

function meaning(nodes, start, end) {
  const [across, down] = [Math.abs(end.x - start.x), Math.abs(end.y - start.y)];
  if (Math.max(across, down) < LEAST_PX) return null;
  if (down > across) {
    const left = nodes.filter(({ box }) => box.left + box.right < start.x + end.x);
    if (left.length === 0 || left.length === nodes.length) return null;
    return { do: 'partition', ...Object.fromEntries(left.map(({ id }) => [`side-${id}`, 'on'])) };
  }
  const under = ({ x, y }) => nodes.find(({ box }) => x >= box.left && x <= box.right && y >= box.top && y <= box.bottom)?.id;
  const [from, to] = [under(start), under(end)];
  return from && to && from !== to ? { do: 'sever', from, to } : null;
}
