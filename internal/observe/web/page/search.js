// A hyperparameter search: the learning curves of the trials, a scatter plot for each parameter, and a table.
import { byId, h, write, show, list } from './dom.js';
import { number } from './data.js';
import { value, columnFormat, title, setting, plural, capital, duration } from './format.js';
import { multiples, roundUp } from './scale.js';
import { Figure } from './figure.js';
import { Scatter } from './scatter.js';
import { sortable } from './table.js';
import { nearest } from './reduce.js';
import { bestOf } from './ranking.js';
import { showFigures } from './overview.js';

const scatters = new Map(); // by parameter
let search;
let figure;
let table;
let pointed = null;
let chosen = null;

const scoreOf = (t) => (t.score == null ? NaN : number(t.score));

// bestTrials returns the trials that share the best score so far. As in the search, a pruned trial ranks below the
// others, since its model is not fully trained.
function bestTrials() {
  const among = (trials) => bestOf(trials, search.maximize ? 'higher' : 'lower', scoreOf);
  const best = among(search.trials.filter((t) => t.state !== 'stopped' && t.state !== 'failed'));
  return best.length ? best : among(search.trials.filter((t) => t.state === 'stopped'));
}

const front = () => pointed ?? chosen ?? bestTrials()[0]?.trial;

export function showSearch(now) {
  const place = byId('search');
  show(place, !!now);
  if (!now) return;
  search = now;
  if (!place.firstChild) build(place);
  draw();
}

function build(place) {
  table = sortable({
    choose: (t) => {
      chosen = chosen === t.trial ? null : t.trial;
      draw();
    },
    pointed: (t) => {
      pointed = t?.trial ?? null;
      drawCurves();
    },
    by: title(search.objective),
    down: search.maximize,
  });
  const curves = h('section', { 'aria-labelledby': 'trials-title' }, h('h2', { id: 'trials-title' }, 'Trials'));
  place.append(
    h(
      'section',
      { class: 'search-head', 'aria-label': 'Search' },
      h('div', { class: 'titles' }, h('h1'), h('p', { class: 'state' })),
      h('dl', { class: 'figures' }),
      h('div', { class: 'bar', 'aria-hidden': 'true' }, h('i')),
    ),
    h(
      'div',
      { class: 'work' },
      curves,
      h(
        'aside',
        {},
        h(
          'section',
          { 'aria-labelledby': 'parameters-title' },
          h('h2', { id: 'parameters-title' }, 'Hyperparameters'),
          h('div', { class: 'scatters' }),
        ),
      ),
    ),
    h('section', { class: 'trials', 'aria-label': 'All trials' }, table.element),
  );
  figure = new Figure(curves, 'Epoch', readout);
}

function draw() {
  drawHead();
  drawTable();
  drawCurves();
}

function drawHead() {
  const [titles, figures, bar] = byId('search').firstChild.children;
  const done = search.trials.filter((t) => t.state !== 'training').length;
  const training = search.trials.length - done;
  write(titles.firstChild, search.name || 'Search');
  write(
    titles.lastChild,
    [`${done} of ${plural(search.planned, 'trial')}`, training && `${training} training`].filter(Boolean).join('  ·  '),
  );
  bar.firstChild.style.transform = `scaleX(${search.planned ? done / search.planned : 0})`;
  const [top, ...tied] = bestTrials();
  const note = top && (tied.length ? `tie of ${tied.length + 1} trials` : `best, trial ${top.trial}`);
  const whose = tied.length ? `trial ${top.trial}` : '';
  const facts = top
    ? [
        { name: title(search.objective), value: value(scoreOf(top)), note },
        ...search.parameters.slice(0, 4).map((p) => ({ name: p, value: setting(top.values[p]), note: whose })),
      ]
    : [];
  showFigures(figures, facts);
}

function drawTable() {
  const state = (t) => t.state + (t.age_seconds ? `, as of ${duration(t.age_seconds)} ago` : '');
  const score = (t) => (t.score == null ? null : scoreOf(t));
  table.show(
    [
      { name: 'trial', of: (t) => t.trial, head: true },
      { name: 'state', of: state, text: capital },
      { name: title(search.objective), of: score, text: columnFormat(search.trials.map(score)) },
      { name: 'epochs', of: (t) => t.curve?.length ?? 0 },
      ...search.parameters.map((name) => ({ name, of: (t) => t.values[name], text: setting })),
    ],
    search.trials,
    (t) => t.trial,
    chosen,
  );
}

function drawCurves() {
  const first = front();
  const trials = [...search.trials].sort((a, b) => (a.trial === first) - (b.trial === first));
  const longest = Math.max(1, ...trials.map((t) => t.curve?.length ?? 0));
  const lines = trials
    .filter((t) => t.curve?.length)
    .map((t) => ({
      trial: t,
      name: 'trial',
      xs: t.curve.map((_, i) => i + 1),
      factor: 1,
      ys: t.curve.map(number),
      style:
        t.trial === first
          ? { colour: '--accent', width: 2.5, mark: 0 }
          : { colour: '--muted', width: 1.25, opacity: 0.4, dash: t.state === 'stopped' ? [2, 3] : [] },
    }));
  figure.draw({
    panels: [{ id: 'trials', title: 'learning curves', yTitle: title(search.objective), height: 340, lines }],
    xTitle: 'epoch',
    marks: [],
    lo: 1,
    hi: Math.max(2, longest),
    ticks: (from, to, n) => multiples(from, to, Math.max(1, roundUp((to - from) / n))),
    stops: Array.from({ length: longest }, (_, i) => i + 1),
  });
  drawScatters(first);
}

function drawScatters(first) {
  const place = byId('search').querySelector('.scatters');
  list(
    place,
    search.parameters,
    (p) => p,
    (p) => {
      scatters.set(
        p,
        new Scatter(
          p,
          title(search.objective),
          (t) => {
            pointed = t;
            drawCurves();
          },
          (t) => {
            chosen = t;
            draw();
          },
        ),
      );
      return scatters.get(p).element;
    },
  );
  const points = search.trials.filter((t) => Number.isFinite(scoreOf(t)));
  for (const p of search.parameters)
    scatters.get(p).draw(
      points.map((t) => ({ key: t.trial, x: t.values[p], y: scoreOf(t), isDone: t.state === 'complete' })),
      first,
    );
}

// readout reports the highlighted trial and its value at the cursor.
function readout(x) {
  const panel = figure?.panels.get('trials');
  const line = panel?.spec.lines.find((l) => l.trial.trial === front());
  if (!line) return null;
  const i = x == null ? -1 : nearest(line.xs, x);
  const text = `trial ${line.trial.trial}: ${value(x == null ? scoreOf(line.trial) : line.ys[i])}`;
  write(panel.key, text);
  return x == null
    ? null
    : {
        text: `epoch ${line.xs[i]}`,
        spoken: `epoch ${line.xs[i]}, ${text}`,
        dots: { trials: [{ x: line.xs[i], y: line.ys[i], colour: '--accent' }] },
      };
}
