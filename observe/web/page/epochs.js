// The curves as a table, for screen readers and for copying values.
import { byId, h, show, list, write } from './dom.js';
import { columnFormat, metric, clock, title, integer } from './format.js';

let run, box;

export function showEpochs(shown) {
  run = shown;
  if (!box) {
    box = h(
      'details',
      { class: 'epochs', ontoggle: fill },
      h('summary', {}, 'Metrics per epoch'),
      h('div', { class: 'scroll' }, h('table', {}, h('thead', {}, h('tr')), h('tbody'))),
    );
    byId('curves').append(box);
  }
  show(box, run.epochs.length > 0);
  fill();
}

function fill() {
  if (!box.open) return;
  const names = [...new Set(run.epochs.flatMap((e) => Object.keys(e.values)))];
  const formats = names.map((n) => columnFormat(run.epochs.map((e) => e.values[n])));
  const rate = columnFormat(run.epochs.map((e) => e.learning_rate));
  const cells = (e) => [e.epoch, integer(e.step), clock(e.at), ...names.map((n, i) => metric(n, e.values[n], formats[i])), rate(e.learning_rate)];
  list(
    box.querySelector('thead tr'),
    ['epoch', 'step', 'time', ...names.map((n) => title(n, run)), 'learning rate'],
    (t) => t,
    (t) => h('th', { scope: 'col' }, t),
  );
  list(
    box.querySelector('tbody'),
    [...run.epochs].reverse(),
    (e) => e.epoch,
    () => h('tr'),
    (tr, e) => {
      list(
        tr,
        cells(e).map((text, i) => ({ text, i })),
        (c) => c.i,
        (c) => h(c.i ? 'td' : 'th', c.i ? {} : { scope: 'row' }),
        (td, c) => write(td, c.text),
      );
    },
  );
}
