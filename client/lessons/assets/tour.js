// Plays the pictures of a scene in turn. A click on a step stops at that one.

import { travel } from './drawing.js';
import { stopOffering } from './welcome.js';

const STEP_MS = 2600;

const pictures = document.querySelectorAll('.picture');
const steps = document.querySelectorAll('.beats button');
let timer = 0;

function show(shown, isPlaying) {
  clearTimeout(timer);
  pictures.forEach((picture, at) => { picture.hidden = at !== shown; });
  steps.forEach((step, at) => { step.ariaCurrent = at === shown; });
  travel(pictures[shown], { inTurn: true });
  if (isPlaying && shown + 1 < pictures.length) timer = setTimeout(() => show(shown + 1, true), STEP_MS);
}

stopOffering();
steps.forEach((step, at) => step.addEventListener('click', () => show(at, false)));
if (pictures.length > 0) show(0, true);
