// The curves as a table, for screen readers and for copying values.
import { byId, h, show, list, write } from './dom.js';
import { columnFormat, metric, clock, valueTitle, integer } from './format.js';
import { shownScalars } from './data.js';
import { timesOf } from './periods.js';

let run, box;

export function showEpochs(shown, isOneOfSeveral) {
  run = shown;
  if (!box) {
    box = h(
      'details',
      { class: 'epochs', ontoggle: fill },
      h('summary'),
      h('div', { class: 'scroll' }, h('table', {}, h('thead', {}, h('tr')), h('tbody'))),
    );
    byId('curves').append(box);
  }
  write(box.firstChild, `Metrics per ${run.periods ? 'period' : run.term('epoch')}${isOneOfSeveral ? ` of ${run.name}` : ''}`);
  show(box, (run.periods?.scored ?? run.epochs).length > 0);
  fill();
}

// hasValue reports whether a column is not empty. A log that only validation has is NaN in training, and vice versa.
// A loss that is NaN has diverged, which is shown.
const hasValue = (rows, name) =>
  rows.some(({ values }) => name in values && (!Number.isNaN(values[name]) || /^(val_)?loss$/.test(name)));

function epochTable() {
  const { scalars } = shownScalars([run]);
  const names = [...scalars, ...scalars.map((n) => 'val_' + n)].filter((n) => hasValue(run.epochs, n));
  const formats = names.map((n) => columnFormat(run.epochs.map((e) => e.values[n])));
  const rates = run.epochs.map((e) => e.learning_rate).filter(Number.isFinite);
  const format = columnFormat(rates);
  const rate = (e) => (rates.length ? [format(Number.isFinite(e.learning_rate) ? e.learning_rate : null)] : []);
  const values = (e) => names.map((n, i) => metric(n, e.values[n], formats[i]));
  const cells = (e) => [e.epoch, integer(e.step), clock(e.at), ...values(e), ...rate(e)];
  const head = [run.term('epoch'), 'step', 'time', ...names.map((n) => valueTitle(n, run))];
  if (rates.length) head.push('learning rate');
  return { head, rows: run.epochs.map(cells) };
}

// periodTable has the scores of the periods, including those of earlier nights.
function periodTable() {
  const all = run.periods.scored;
  const names = run.scalars.map((n) => 'val_' + n).filter((n) => hasValue(all, n));
  const formats = names.map((n) => columnFormat(all.map((p) => p.values[n])));
  const scores = (p) => names.map((n, i) => metric(n, p.values[n], formats[i]));
  return {
    head: ['period', 'time', 'rows', 'scored', ...names.map((n) => valueTitle(n, run))],
    rows: all.map((p) => [p.period, timesOf(p), integer(p.rows), integer(p.samples), ...scores(p)]),
  };
}

function fill() {
  if (!box.open) return;
  const { head, rows } = run.periods ? periodTable() : epochTable();
  list(
    box.querySelector('thead tr'),
    head,
    (t) => t,
    (t) => h('th', { scope: 'col' }, t),
  );
  list(
    box.querySelector('tbody'),
    rows.reverse(),
    (cells) => cells[0],
    () => h('tr'),
    (tr, cells) => {
      list(
        tr,
        cells.map((text, i) => ({ text, i })),
        (c) => c.i,
        (c) => h(c.i ? 'td' : 'th', c.i ? {} : { scope: 'row' }),
        (td, c) => write(td, c.text),
      );
    },
  );
}
