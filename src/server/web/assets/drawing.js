// Animates the drawing of a cluster.

const TRAVEL_MS = 700;

/** Moves an envelope along the arc of each message: all at once, or one after the other. */
export function travel(scene, { speed = 1, inTurn = false } = {}) {
  if (matchMedia('(prefers-reduced-motion: reduce)').matches) return;
  const duration = TRAVEL_MS / speed;
  scene.querySelectorAll('.wire:not(.idle, .severed)').forEach((wire, at) => {
    const envelope = wire.querySelector('.envelope');
    envelope.style.offsetPath = `path("${wire.querySelector('.arc').getAttribute('d')}")`;
    const frames = { offsetDistance: ['0%', wire.classList.contains('arrives') ? '100%' : '50%'], opacity: [1, 1] };
    envelope.animate(frames, { duration, delay: inTurn ? at * duration : 0, easing: 'ease-in-out' });
  });
}
