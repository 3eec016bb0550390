// The head of the page: where the run is, and its figures.
import { byId, h, write, show, list } from './dom.js';
import { value, si, duration, whole, title, capital, plural } from './format.js';
import { isFinished } from './data.js';

// isSmallGood tells losses and errors from scores.
const isSmallGood = (scalar) => /loss|error|mse|mae|perplexity|entropy/.test(scalar);

const found = new WeakMap(); // by the list of epochs, which is a new one after each epoch

// best returns the epoch with the best value of a scalar, or nothing.
export function best(run, scalar) {
  if (!found.has(run.epochs)) found.set(run.epochs, new Map());
  const known = found.get(run.epochs);
  if (!known.has(scalar)) known.set(scalar, findBest(run.epochs, scalar));
  return known.get(scalar);
}

function findBest(epochs, scalar) {
  const sign = isSmallGood(scalar) ? 1 : -1;
  const has = epochs.filter((e) => !e.within_round && Number.isFinite(e.values[scalar]));
  return has.reduce((a, b) => (a && sign * a.values[scalar] <= sign * b.values[scalar] ? a : b), undefined);
}

// headline returns the scalar that people judge a run by: the first metric, of the validation if there is one.
export function headline(run) {
  const scalar = run.scalars.find((s) => s !== 'loss') ?? 'loss';
  return run.epochs.some((e) => 'val_' + scalar in e.values) ? 'val_' + scalar : scalar;
}

export function showOverview(runs, run) {
  const place = byId('overview');
  const [name, state, facts] = runs.length > 1 ? summary(runs) : [run.name || run.job || 'run', stateText(run), figuresOf(run)];
  show(place, true);
  if (!place.firstChild) {
    place.append(
      h('div', { class: 'titles' }, h('h1'), h('p', { class: 'state' })),
      h('dl', { class: 'figures' }),
      h(
        'div',
        { class: 'bar', role: 'progressbar', 'aria-label': 'Progress', 'aria-valuemin': 0, 'aria-valuemax': 100 },
        h('i'),
      ),
    );
  }
  const [titles, figures, bar] = place.children;
  write(titles.firstChild, name);
  write(titles.lastChild, state);
  list(
    figures,
    facts,
    (f) => f.name,
    () => h('div', {}, h('dt'), h('dd'), h('dd', { class: 'note' })),
    (e, f) => {
      write(e.children[0], f.name);
      write(e.children[1], f.value);
      write(e.children[2], f.note ?? '');
    },
  );
  showBar(bar, runs);
}

function showBar(bar, runs) {
  const sum = (what) => runs.reduce((n, r) => n + (r.progress?.[what] ?? 0), 0);
  const isOver = runs.every(isFinished);
  const done = isOver && runs.length > 1 ? 1 : sum('steps') ? sum('step') / sum('steps') : 0;
  bar.firstChild.style.transform = `scaleX(${done})`;
  bar.setAttribute('aria-valuenow', Math.round(100 * done));
  bar.classList.toggle('ended', isOver);
}

// summary says which of several runs is the best.
function summary(runs) {
  const training = runs.filter((r) => !isFinished(r)).length;
  const scalars = new Set([headline(runs[0]), headline(runs[0]).startsWith('val_') ? 'val_loss' : 'loss']);
  const facts = [...scalars].map((scalar) => {
    const sign = isSmallGood(scalar) ? 1 : -1;
    const tops = runs.map((run) => ({ run, x: best(run, scalar)?.values[scalar] })).filter((t) => t.x !== undefined);
    const top = tops.sort((a, b) => sign * (a.x - b.x))[0];
    return top && { name: title(scalar), value: value(top.x), note: `best, ${top.run.name}` };
  });
  return [plural(runs.length, 'run'), training ? `${training} training` : 'All ended', facts.filter(Boolean)];
}

export function stateText(run) {
  const p = run.progress;
  const state = run.state === 'waiting' && run.waiting ? `waiting for ${run.waiting.replace(/^waiting for /, '')}` : run.state;
  const place =
    p && !isFinished(run)
      ? `epoch ${p.epoch} of ${p.epochs}, step ${whole(p.step)} of ${whole(p.steps)}`
      : p && `${plural(run.epochs.length || p.epoch, 'epoch')}, ${plural(p.step, 'step')}`;
  return [capital(state || 'starting'), place].filter(Boolean).join('  ·  ');
}

function figuresOf(run) {
  const p = run.progress;
  const main = headline(run);
  const top = best(run, main);
  const last = run.epochs[run.epochs.length - 1];
  const loss = last && ('val_loss' in last.values ? 'val_loss' : 'loss');
  const figures = [];
  if (top) figures.push({ name: title(main), value: value(top.values[main]), note: `best, epoch ${top.epoch}` });
  if (last && loss !== main) figures.push({ name: title(loss), value: value(last.values[loss]), note: `epoch ${last.epoch}` });
  if (!last && run.steps.loss.length)
    figures.push({ name: 'loss', value: value(run.steps.loss[run.steps.loss.length - 1]), note: 'first epoch' });
  if (p) figures.push(...progressFigures(run, p));
  return figures;
}

function progressFigures(run, p) {
  if (isFinished(run))
    return [
      { name: 'time', value: duration(p.at), note: run.result?.best_epoch ? `model of epoch ${run.result.best_epoch}` : '' },
    ];
  return [
    { name: 'time left', value: p.left ? duration(p.left) : '–', note: `${duration(p.at)} so far` },
    { name: 'samples per second', value: si(p.samples_per_second) },
    { name: p.world === 1 ? 'node' : 'nodes', value: p.world },
  ];
}
