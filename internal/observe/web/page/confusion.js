// The confusion matrix and a list of the most frequent errors.
import { byId, h, show } from './dom.js';
import { integer, percent, plural } from './format.js';
import { modelText } from './state.js';
import { ink } from './theme.js';

const readable = 20; // maximum number of classes for which the counts are printed

let drawn = []; // the matrix that is in the page, and the name of its model

export function showConfusion(run) {
  const place = byId('confusion');
  const matrix = run.confusion;
  show(place, !!matrix?.counts?.length);
  if (!matrix) return;
  const model = modelText(run, matrix.epoch);
  if (matrix === drawn[0] && model === drawn[1]) return;
  drawn = [matrix, model];
  const names = matrix.counts.map((_, i) => run.classes?.[i] ?? String(i));
  const some = matrix.of ? `${integer(sum(matrix.counts))} of ${integer(matrix.of)} ` : '';
  const counted = `${some}${matrix.part ?? 'validation'} samples`;
  place.replaceChildren(
    h(
      'div',
      { class: 'head' },
      h('h2', { id: 'confusion-title' }, 'Confusion matrix'),
      h('span', { class: 'note' }, `${counted}, ${model}`),
    ),
    names.length <= readable ? tableOf(matrix.counts, names) : heatmapOf(matrix.counts),
    mistakes(matrix.counts, names),
  );
}

const sum = (counts) => counts.flat().reduce((a, b) => a + b, 0);

export const forgetConfusion = () => {
  drawn = [];
};

function tableOf(counts, names) {
  const isSmall = names.length > 12;
  const head = h(
    'tr',
    {},
    h('th', { class: 'corner', scope: 'col' }, 'true ╲ predicted'),
    names.map((n) => h('th', { scope: 'col' }, h('span', {}, n))),
  );
  const rows = counts.map((row, i) => {
    const total = row.reduce((a, b) => a + b, 0) || 1;
    return h(
      'tr',
      {},
      h('th', { scope: 'row' }, names[i]),
      row.map((n, j) => cell(n, n / total, i === j)),
    );
  });
  return h(
    'div',
    { class: 'scroll' },
    h('table', { class: 'matrix' + (isSmall ? ' small' : '') }, h('thead', {}, head), h('tbody', {}, rows)),
  );
}

// cell is shaded by its fraction of the row. The square root keeps rare errors visible.
function cell(n, share, isRight) {
  const depth = isRight ? share : Math.sqrt(share);
  return h(
    'td',
    {
      class: (isRight ? 'right' : 'wrong') + (depth > 0.55 ? ' deep' : ''),
      style: { '--depth': `${Math.round(100 * depth)}%` },
    },
    n ? integer(n) : '',
  );
}

function heatmapOf(counts) {
  const n = counts.length,
    size = Math.max(1, Math.floor(480 / n));
  const canvas = h('canvas', {
    class: 'heatmap',
    width: n * size,
    height: n * size,
    role: 'img',
    'aria-label': 'Confusion matrix; the most frequent errors are listed below',
  });
  const c = canvas.getContext('2d');
  counts.forEach((row, i) => {
    const total = row.reduce((a, b) => a + b, 0) || 1;
    row.forEach((count, j) => {
      c.fillStyle = ink(i === j ? '--accent' : '--alert');
      c.globalAlpha = Math.sqrt(count / total);
      c.fillRect(j * size, i * size, size, size);
    });
  });
  return h('div', {}, canvas, h('p', { class: 'note' }, 'Rows: true class. Columns: predicted class.'));
}

function mistakes(counts, names) {
  const all = counts.flatMap((row, i) => row.map((n, j) => ({ n, i, j }))).filter((m) => m.i !== m.j && m.n);
  const right = counts.reduce((n, row, i) => n + row[i], 0);
  const total = sum(counts);
  const top = all.sort((a, b) => b.n - a.n).slice(0, 5);
  return h(
    'p',
    { class: 'note mistakes' },
    `${percent(right / (total || 1), 1)} of ${plural(total, 'sample')} correct. `,
    top.length > 0 && 'Most frequent errors: ',
    top.map((m, k) => [k ? ', ' : '', h('b', {}, names[m.i]), ' as ', h('b', {}, names[m.j]), ` (${integer(m.n)})`]).flat(),
  );
}
