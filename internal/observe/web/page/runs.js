// Several runs in one figure. The list of runs is the legend and shows each run's values at the cursor. The page shows the nodes,
// events and predictions of the selected run.
import { byId, h, write, show, list } from './dom.js';
import { value, metric, columnFormat, valueTitle, setting, duration, capital } from './format.js';
import { colours, mark } from './marks.js';
import { options } from './choices.js';
import { pointAt, pointText, valueAt } from './curves.js';
import { comparedValues, leadingValues, resultOf, samplesOf, standing } from './ranking.js';
import { isFinished } from './data.js';
import { modelColumns } from './models.js';
import { stateOf } from './state.js';
import { sortable } from './table.js';

const hidden = new Set();
let chosen = null;
let changed;
let compared; // what the comparison shows

export function startRuns(whenChanged) {
  changed = whenChanged;
}

// chosenRun returns the run whose details the page shows.
export function chosenRun(runs) {
  return runs.find((r) => r.id === chosen) ?? runs.find((r) => !isFinished(r)) ?? runs[0];
}

export const shownRuns = (runs) => (runs.length > 1 ? runs.filter((r) => !hidden.has(r.id)) : runs);

// lookOf returns the style of each run. A single run has the accent colour, a few runs have their own colours and markers, and
// many runs are grey behind the selected one.
export function lookOf(runs) {
  if (runs.length === 1) return () => ({ colour: '--accent', second: '--ink', width: 1.75 });
  const front = chosenRun(runs);
  if (runs.length <= colours) {
    return (r) => ({ colour: colourOf(r), second: colourOf(r), mark: r.number, width: r === front ? 2.25 : 1.5 });
  }
  return (r) =>
    r === front
      ? { colour: '--accent', second: '--accent', width: 2.25 }
      : { colour: '--muted', second: '--muted', width: 1, opacity: 0.3 };
}

const colourOf = (run) => `--c${run.number}`;

export function showRuns(runs) {
  const place = byId('runs');
  show(place, runs.length > 1);
  if (runs.length < 2) return;
  if (!place.firstChild)
    place.append(
      h('div', { class: 'columns' }, h('h2', { id: 'runs-title' }, 'Runs'), h('span'), h('span')),
      h('ul', { class: 'runs' }),
    );
  const front = chosenRun(runs);
  list(
    place.lastChild,
    runs,
    (r) => r.id,
    (r) => makeRow(r, runs.length <= colours),
    (e, r) => {
      e.classList.toggle('chosen', r === front);
      e.classList.toggle('off', hidden.has(r.id));
      write(e.querySelector('.name'), r.name || r.job || r.id);
      e.querySelector('.name').setAttribute('aria-pressed', r === front);
    },
  );
}

function makeRow(run, hasColour) {
  const toggle = (e) => {
    e.target.checked ? hidden.delete(run.id) : hidden.add(run.id);
    changed();
  };
  return h(
    'li',
    {},
    h(
      'label',
      {},
      h('input', { type: 'checkbox', checked: true, onchange: toggle, 'aria-label': `show the curves of ${run.name}` }),
      hasColour && mark(run.number, colourOf(run)),
    ),
    h('button', {
      type: 'button',
      class: 'name',
      title: 'Show this run’s nodes, events and predictions',
      onclick: () => {
        chosen = run.id;
        changed();
      },
    }),
    h('small'),
    h('span', { class: 'value' }),
    h('span', { class: 'value' }),
  );
}

// readingOf returns the epoch or the period of a run at x, or that of its model if x is null.
const readingOf = (run, x) => (x == null ? run.modelEpoch() : pointAt(run, x, options));

// writeValues writes the leading values of each run at x, with their epoch. A column has the values of one set.
export function writeValues(runs, x) {
  const place = byId('runs');
  if (place.hidden) return;
  const names = leadingValues(runs);
  const [, ...heads] = place.firstChild.children;
  place.classList.toggle('one-value', names.length < 2);
  heads.forEach((head, i) => write(head, names[i] ? valueTitle(names[i], runs[0]) : ''));
  runs.forEach((run, i) => {
    const row = place.lastChild.children[i];
    const reading = readingOf(run, x);
    write(row.querySelector('small'), reading ? pointText(run, reading) : '');
    row.querySelectorAll('.value').forEach((cell, j) => {
      write(cell, names[j] && reading ? metric(names[j], reading.values[names[j]]) : '');
    });
  });
}

// writeTips writes the values of all runs next to the cursor, on screens too narrow to show the list next to the curves.
export function writeTips(panels, x, isLeft) {
  for (const panel of panels.values()) {
    const points = x == null || panel.spec.fromZero ? [] : pointsAt(panel.spec, x);
    panel.tip.classList.toggle('left', isLeft);
    if (points.length) panel.tip.style.top = `${panel.canvas.offsetTop + 4}px`; // below the title, which may wrap
    list(
      panel.tip,
      points.slice(0, colours),
      (p) => p.line.run.id,
      ({ line: { style } }) => h('li', {}, style.mark != null && mark(style.mark, style.colour), h('span'), h('b')),
      (e, p) => {
        write(e.querySelector('span'), tipText(p));
        write(e.lastChild, value(p.y));
      },
    );
  }
}

function tipText({ line, point }) {
  const set = line.name.startsWith('val_') ? line.run.term('validation') : 'training';
  return `${line.run.name}, ${set}, ${point ? pointText(line.run, point) : 'step'}`;
}

// pointsAt returns the value of each run at x, in descending order: those of validation if there are any.
function pointsAt(spec, x) {
  const validated = spec.lines.filter((l) => l.name.startsWith('val_'));
  const lastOfEachRun = new Map((validated.length ? validated : spec.lines).map((l) => [l.run.id, l]));
  const points = [...lastOfEachRun.values()].map((line) => ({ line, ...valueAt(line, x) }));
  return points.filter((p) => Number.isFinite(p.y)).sort((a, b) => b.y - a.y);
}

// showComparison shows the results of the runs, and the settings in which they differ.
export function showComparison(runs) {
  const place = byId('comparison');
  show(place, runs.length > 1);
  const facts = [chosenRun(runs).id, ...runs.map((r) => [r.epochs.length, r.layers?.length, stateOf(r), r.modelEpoch()?.epoch])].join();
  if (runs.length < 2 || facts === compared) return;
  compared = facts;
  if (!place.firstChild) place.append(h('h2', { id: 'comparison-title' }, 'Comparison'), table.element, h('div'));
  table.show(
    [
      { name: 'run', of: (r) => r.name || r.id, head: true },
      { name: 'state', of: (r) => capital(stateOf(r)) },
      ...comparedValues(runs).flatMap((name) => valueColumns(runs, name)),
      { name: `model from ${runs[0].term('epoch')}`, of: (r) => r.modelEpoch()?.epoch },
      { name: 'last period', of: (r) => r.periods?.scored.at(-1)?.period },
      ...samplesColumns(runs),
      { name: 'time', of: (r) => (isFinished(r) ? r.progress?.at : r.epochs[r.epochs.length - 1]?.at), text: duration },
      ...modelColumns(runs),
      ...differing(runs).map((name) => ({ name, of: (r) => r.settings?.[name], text: setting })),
    ],
    runs,
    (r) => r.id,
    chosenRun(runs).id,
  );
  list(place.lastChild, unrankedTexts(runs), String, (text) => h('p', { class: 'note' }, text));
}

// valueColumns returns a column for a value of the runs' models, or one for each of its definitions.
function valueColumns(runs, name) {
  const definitionOf = (run) => run.metric(name).definition;
  const definitions = new Set(runs.filter((r) => resultOf(r, name) !== undefined).map(definitionOf));
  const partsOf = (definition) => (definition ? definition.split('; ') : []);
  const isCommon = (part) => [...definitions].every((definition) => partsOf(definition).includes(part));
  return [...definitions].map((definition) => {
    const of = (run) => (definitionOf(run) === definition ? resultOf(run, name) : undefined);
    const own = partsOf(definition).filter((part) => !isCommon(part));
    const detail = own.length ? ` (${own.join('; ')})` : '';
    const format = columnFormat(runs.map(of));
    return { name: valueTitle(name, runs[0]) + detail, of, text: (x) => metric(name, x, format) };
  });
}

// samplesColumns returns a column that says which runs are scored on the same samples, if not all are.
function samplesColumns(runs) {
  const sets = [...new Set(runs.map(samplesOf).filter(Boolean))];
  const of = (run) => (samplesOf(run) ? `set ${sets.indexOf(samplesOf(run)) + 1}` : undefined);
  return sets.length > 1 ? [{ name: 'scored on', of }] : [];
}

// unrankedTexts says why the header names no best run.
function unrankedTexts(runs) {
  return leadingValues(runs).flatMap((name) => {
    const { reason } = standing(runs, name);
    return reason ? `The runs are not ranked by ${valueTitle(name, runs[0])}, because ${reason}.` : [];
  });
}

const table = sortable({
  choose: (r) => {
    chosen = r.id;
    changed();
  },
});

// differing returns the settings that differ between the runs, starting with those that all runs have.
function differing(runs) {
  const names = [...new Set(runs.flatMap((r) => Object.keys(r.settings ?? {})))].filter((n) => n !== 'name');
  const missing = (name) => runs.filter((r) => r.settings?.[name] === undefined).length;
  const differ = names.filter((n) => new Set(runs.map((r) => JSON.stringify(r.settings?.[n]))).size > 1);
  return differ.sort((a, b) => missing(a) - missing(b));
}
