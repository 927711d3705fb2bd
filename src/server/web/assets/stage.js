// The player of the stage. The server draws a frame for each step of the run; this script chooses the visible one, and
// moves its envelopes. The position after the last step is the present.

import { travel } from './drawing.js';
import { Quiz } from './quiz.js';
import { offerTour } from './welcome.js';

const POLL_MS = 400;
// At normal speed a step lasts this long. A turning point lasts longer, the more there is to read.
const STEP_MS = 1000;
const LETTER_MS = 8;
// Operations that follow each other faster than this are not replayed, because they would hide the present.
const BURST_MS = 1500;
const KEYS = { ArrowLeft: 'back', ArrowRight: 'step', p: 'play' };

const byId = (id) => document.getElementById(id);

/** Shrinks a long sentence a little: an audience cannot scroll it. */
function fit() {
  const caption = byId('past').querySelector('.caption');
  for (const scale of [0.9, 0.8, 0.7]) {
    if (caption?.scrollHeight > caption?.clientHeight) caption.style.setProperty('--scale', scale);
  }
}

export class Stage {
  /** `at` turns a path into an address of this node. */
  constructor(at) {
    this.at = at;
    this.query = new URLSearchParams(location.search);
    this.quiz = new Quiz(() => this.show(this.position));
    this.isPlaying = false;
    this.isRacing = false;
    this.requests = 0;
    this.read();
    this.show((Number.parseInt(this.query.get('step'), 10) || Infinity) - 1);
    this.listen();
    byId('player').hidden = false;
    offerTour();
    this.poll();
  }

  get isNow() { return this.position === this.frames.length; }

  get speed() { return Number(byId('speed').value); }

  listen() {
    const actions = {
      back: () => this.jump(this.position - 1),
      step: () => { this.setPlaying(false); this.step(); },
      play: () => (this.isPlaying ? this.setPlaying(false) : this.play()),
      now: () => this.showNow(),
      reset: () => this.quiz.reset(),
    };
    byId('player').addEventListener('click', ({ target }) => actions[target.dataset.do]?.());
    byId('position').addEventListener('input', ({ target }) => this.jump(target.valueAsNumber));
    byId('speed').addEventListener('change', () => this.setPlaying(this.isPlaying));
    byId('diagram').addEventListener('click', ({ target }) => {
      const row = target.closest('[data-step]');
      if (row) this.jump(Number(row.dataset.step));
    });
    document.addEventListener('keydown', (event) => {
      const hasOwnKeys = event.target.closest('input:not([type="checkbox"]), select, .scroll, .canvas');
      if (!KEYS[event.key] || hasOwnKeys || event.altKey || event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      actions[KEYS[event.key]]();
    });
  }

  // Moving through the run.

  showNow() { this.jump(Infinity); }

  jump(position) {
    this.isPlaying = false;
    this.show(position);
  }

  play() {
    this.setPlaying(true);
    if (this.isNow) this.rewind(); else this.step();
  }

  rewind() {
    this.quiz.begin();
    this.show(0);
  }

  /** Goes to the next step, after its question if the quiz has one. */
  step() {
    if (this.isNow) return this.rewind();
    const next = this.position + 1;
    // The next step has not happened yet.
    if (this.isPlaying && !this.frames[next] && this.run.dataset.open === 'true') return this.setPlaying(true);
    const question = this.frames[next]?.content.querySelector('.question');
    if (!question || !this.quiz.asks(next)) return this.show(next);
    this.setPlaying(false);
    this.quiz.ask(next, question, byId('past').querySelector('.caption'), (result) => {
      this.show(next);
      byId('past').querySelector('.why').replaceWith(result);
      fit();
      byId('spoken').textContent = result.textContent;
      byId('player').querySelector('[data-do="play"]').focus({ preventScroll: true });
    });
    return fit();
  }

  setPlaying(isPlaying) {
    clearTimeout(this.timer);
    this.isPlaying = isPlaying;
    byId('player').querySelector('[data-do="play"]').textContent = isPlaying ? 'Pause' : 'Play';
    const letters = byId('past').querySelector('.turning-point') ? this.sentence.length : 0;
    if (isPlaying) this.timer = setTimeout(() => this.step(), (STEP_MS + LETTER_MS * letters) / this.speed);
  }

  // Showing a position.

  show(position) {
    this.position = Math.max(0, Math.min(position, this.frames.length));
    const past = byId('past');
    past.replaceChildren(...(this.isNow ? [] : [this.frames[this.position].content.cloneNode(true)]));
    past.querySelector('.question')?.remove();
    for (const panel of document.querySelectorAll('[data-moment]')) {
      panel.replaceChildren(...past.querySelector(`[data-for="${panel.dataset.moment}"]`)?.childNodes ?? []);
    }
    past.querySelectorAll('[data-for]').forEach((part) => part.remove());
    const ending = this.position + 1 < this.frames.length ? null : this.run.querySelector('[data-ending]');
    byId('ending').replaceChildren(...ending?.cloneNode(true).childNodes ?? []);
    if (ending) {
      this.onEnd?.();
      this.onEnd = null;
    } else {
      this.onRewind?.();
    }
    // The words of a step may give away the answer to the question that follows it.
    const next = this.position + 1;
    if (this.quiz.asks(next) && this.frames[next]?.content.querySelector('.question')) past.querySelector('.why').replaceChildren();
    this.sentence = [...past.querySelectorAll('.what, .why')].map((part) => part.textContent).join(' ');
    byId('spoken').textContent = this.sentence;
    document.body.classList.toggle('predicting', this.quiz.isOn && !this.isNow);
    this.setPlaying(this.isPlaying && !this.isNow);
    this.mark();
    fit();
    travel(past, { speed: this.speed });
  }

  /** Marks the position in the player and in the diagram. */
  mark() {
    const { position, frames: { length } } = this;
    Object.assign(byId('position'), { max: length, value: position });
    byId('position').ariaValueText = this.isNow ? 'Now' : `Step ${position + 1} of ${length}`;
    byId('player').querySelectorAll('[data-do]:not(#score), #position').forEach((control) => { control.disabled = !length; });
    for (const row of this.run.querySelectorAll('[data-step]')) {
      row.classList.toggle('now', Number(row.dataset.step) === position);
      row.classList.toggle('ahead', Number(row.dataset.step) > position);
    }
    const canvas = this.run.querySelector('.canvas');
    const row = [...this.run.querySelectorAll('.now')].find((it) => it.getBoundingClientRect().height);
    // Only the diagram scrolls. scrollIntoView would move the stage out of sight.
    if (row) canvas.scrollTop += row.getBoundingClientRect().top - canvas.getBoundingClientRect().top - canvas.clientHeight / 3;
  }

  // Following the nodes.

  read() {
    this.run = byId('run');
    this.frames = this.run.querySelectorAll('template');
  }

  /** Waits for the answer to a race that this page has started, and plays it only when it is complete. */
  async awaitRace(answer) {
    this.setPlaying(false);
    this.isRacing = true;
    this.onEnd = null;
    this.requests += 1;
    document.body.classList.toggle('predicting', this.quiz.isOn);
    byId('stage').ariaBusy = 'true';
    const done = await answer;
    if (done.ok && (this.query.get('show') === 'replication' || this.query.has('instance'))) location.assign('/stage?step=1');
    this.showNow();
    await this.renew();
    byId('stage').ariaBusy = 'false';
    this.isRacing = false;
    return done;
  }

  async poll() {
    // Writes may follow each other without end; they must not take away a step that the user has stopped at.
    const isKept = ['replication', 'bully', 'log'].includes(this.query.get('show')) && !this.isPlaying && !this.isNow;
    if (!document.hidden && !this.isRacing && !isKept) await this.renew();
    setTimeout(() => this.poll(), POLL_MS);
  }

  async renew() {
    this.requests += 1;
    const number = this.requests;
    this.query.set('after', this.run.dataset.version);
    // The head of the page tells when the node does not answer.
    const html = await fetch(this.at(`/run?${this.query}`)).then((answer) => answer.ok && answer.text()).catch(() => '');
    if (html && number === this.requests) this.replace(html);
  }

  replace(html) {
    const { run: old, frames: { length: seen }, isNow: wasNow } = this;
    old.outerHTML = html;
    this.read();
    if (old.querySelector('details')?.open) this.run.querySelector('details')?.setAttribute('open', '');
    const isNew = this.run.dataset.id !== old.dataset.id;
    const isBurst = isNew && performance.now() - this.lastRunAt < BURST_MS;
    if (isNew) this.lastRunAt = performance.now();
    const isTyping = wasNow && document.activeElement.matches('.own:not(:has(:disabled)) input') && document.activeElement.value;
    const wasOver = wasNow && !isNew && old.querySelector('[data-ending]')?.textContent;
    // A crash or start after the last call joins the run, but the user who caused it wants to see its effect now.
    const { calls, open } = old.dataset;
    const isAftermath = wasNow && !isNew && open !== 'true' && calls && calls === this.run.dataset.calls;
    if (isAftermath || this.run.dataset.own === 'true' && (isBurst || isTyping || wasOver)) {
      this.showNow();
    } else if (isNew) {
      this.isPlaying = true;
      this.rewind();
    } else if (wasNow) {
      this.isPlaying = true;
      // A new proposal brings the late messages of the previous one into the run. The user waits for the new one.
      const request = [...this.frames].findIndex(({ content }, at) => at >= seen && content.querySelector('.request'));
      this.show(old.dataset.open === 'true' ? seen : Math.max(seen, request));
    } else if (this.position < this.frames.length) {
      this.mark();
    } else {
      this.showNow();
    }
  }
}
