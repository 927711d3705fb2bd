// Predict, then see: asks the question of a step before the stage shows it. The score stays in this browser.

const KEY = 'synod-quiz';

export class Quiz {
  constructor(onSwitch) {
    this.state = { isOn: false, right: 0, asked: 0 };
    try {
      Object.assign(this.state, JSON.parse(localStorage.getItem(KEY)));
    } catch {
      // Without storage the score lasts as long as the page.
    }
    const box = document.getElementById('quiz');
    box.checked = this.isOn;
    box.addEventListener('change', () => {
      this.update({ isOn: box.checked });
      onSwitch();
    });
    this.begin();
    this.update({});
  }

  get isOn() { return this.state.isOn; }

  /** Begins a pass through a run. Each question counts once in it, also after a step back. */
  begin() { this.answered = new Set(); }

  asks(step) { return this.isOn && !this.answered.has(step); }

  reset() { this.update({ right: 0, asked: 0 }); }

  /** Shows a question in place of `caption`. After the user's choice `onAnswer` gets a paragraph that explains. */
  ask(step, template, caption, onAnswer) {
    const question = template.cloneNode(true);
    question.hidden = false;
    caption.replaceWith(question);
    question.focus();
    question.addEventListener('click', ({ target }) => {
      if (!target.dataset.choice) return;
      const right = question.querySelector(`[data-choice="${question.dataset.right}"]`);
      const isRight = target === right;
      this.answered.add(step);
      this.update({ right: this.state.right + Number(isRight), asked: this.state.asked + 1 });
      const [result, verdict] = ['p', 'strong'].map((name) => document.createElement(name));
      result.className = `why verdict ${isRight ? 'good' : 'missed'}`;
      verdict.textContent = isRight ? 'Right.' : `No, the answer is: ${right.textContent}.`;
      result.append(verdict, ' ', ...question.querySelector('.explanation').childNodes);
      onAnswer(result);
    });
  }

  update(change) {
    const { isOn, right, asked } = Object.assign(this.state, change);
    Object.assign(document.getElementById('score'), { hidden: !isOn, textContent: `${right} of ${asked} right ↺` });
    try {
      localStorage.setItem(KEY, JSON.stringify(this.state));
    } catch {
      // As above.
    }
  }
}
