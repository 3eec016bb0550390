// The controls of the curves: the x axis, a logarithmic scale, and smoothing.
import { byId, h, write } from './dom.js';
import { percent } from './format.js';
import { remember, recall } from './memory.js';

// options.by is the x axis that is drawn. It is options.wanted if the runs allow that.
export const options = {
  wanted: recall('by') ?? 'epoch',
  by: 'epoch',
  log: recall('log') ?? false,
  smoothing: recall('smoothing') ?? 0,
};

// useAxis sets the x axis that is drawn, and shows it in the controls.
export function useAxis(by) {
  options.by = by;
  byId('by-' + by).previousSibling.checked = true;
}

function choose(name, value) {
  options[name === 'by' ? 'wanted' : name] = value;
  remember(name, value);
}

// startChoices makes the controls, which call changed.
export function startChoices(changed) {
  const set = (name, value) => {
    choose(name, value);
    changed();
  };
  const axis = ['epoch', 'step', 'time'].map((by) =>
    h(
      'label',
      {},
      h('input', { type: 'radio', name: 'axis', value: by, checked: options.wanted === by, onchange: () => set('by', by) }),
      h('span', { id: 'by-' + by }, by),
    ),
  );
  const amount = h('output', {}, smoothingText());
  byId('controls').append(
    h('fieldset', { class: 'segments' }, h('legend', { class: 'unseen' }, 'Horizontal axis'), axis),
    h(
      'label',
      { class: 'check' },
      h('input', { type: 'checkbox', checked: options.log, onchange: (e) => set('log', e.target.checked) }),
      'log scale',
    ),
    h(
      'label',
      { class: 'slide' },
      'smoothing',
      h('input', {
        type: 'range',
        min: 0,
        max: 1,
        step: 0.01,
        value: options.smoothing,
        oninput: (e) => {
          set('smoothing', +e.target.value);
          write(amount, smoothingText());
        },
      }),
      amount,
    ),
  );
}

const smoothingText = () => (options.smoothing ? percent(options.smoothing, 0) : 'off');
