// Several runs in one figure. The list of runs is the legend and shows each run's values at the cursor. The page shows the nodes,
// events and predictions of the selected run.
import { byId, h, write, show, list } from './dom.js';
import { value, columnFormat, title, setting, duration, capital } from './format.js';
import { colours, mark } from './marks.js';
import { headline } from './overview.js';
import { valueAt } from './curves.js';
import { isFinished } from './data.js';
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
    h('span', { class: 'value' }),
    h('span', { class: 'value' }),
  );
}

// writeValues writes each run's values at x, or its last ones.
export function writeValues(panels, x) {
  const place = byId('runs');
  if (place.hidden) return;
  const shown = [...panels.values()].slice(0, 2);
  shown.forEach((p, i) => write(place.firstChild.children[i + 1], p.spec.title));
  const lines = shown.map((p) => mainLines(p.spec));
  for (const row of place.lastChild.children) {
    lines.forEach((of, i) => {
      const line = of.get(row.dataset.key);
      const at = line && valueAt(line, x);
      write(row.children[2 + i], at ? value(at.y) : '');
    });
  }
}

// mainLines returns the main line of each run, which is its last one: the validation curve if there is one.
const mainLines = (spec) => new Map(spec.lines.map((l) => [l.run.id, l]));

// writeTips writes the values of all runs next to the cursor, on screens too narrow to show the list next to the curves.
export function writeTips(panels, x, isLeft) {
  for (const panel of panels.values()) {
    const points = x == null || panel.spec.fromZero ? [] : pointsAt(panel.spec, x);
    panel.tip.classList.toggle('left', isLeft);
    list(
      panel.tip,
      points.slice(0, colours),
      (p) => p.run.id,
      (p) => h('li', {}, p.mark != null && mark(p.mark, p.colour), h('span', {}, p.run.name), h('b')),
      (e, p) => write(e.lastChild, value(p.y)),
    );
  }
}

// pointsAt returns each run's value at x, in descending order.
function pointsAt(spec, x) {
  const points = [...mainLines(spec).values()].map((l) => ({
    run: l.run,
    colour: l.style.colour,
    mark: l.style.mark,
    ...valueAt(l, x),
  }));
  return points.filter((p) => Number.isFinite(p.y)).sort((a, b) => b.y - a.y);
}

// showComparison shows the results of the runs, and the settings in which they differ.
export function showComparison(runs) {
  const place = byId('comparison');
  show(place, runs.length > 1);
  const facts = [chosenRun(runs).id, ...runs.map((r) => r.epochs.length + r.state)].join();
  if (runs.length < 2 || facts === compared) return;
  compared = facts;
  if (!place.firstChild) place.append(h('h2', { id: 'comparison-title' }, 'Comparison'), table.element);
  const scalar = headline(runs[0]);
  const result = (r) => r.modelEpoch()?.values[scalar];
  table.show(
    [
      { name: 'run', of: (r) => r.name || r.id, head: true },
      { name: 'state', of: (r) => capital(r.state) },
      { name: title(scalar, runs[0]), of: result, text: columnFormat(runs.map(result)) },
      runs.every((r) => r.periods)
        ? { name: 'last period', of: (r) => r.periods.scored.at(-1)?.period }
        : { name: 'model from epoch', of: (r) => r.modelEpoch()?.epoch },
      { name: 'time', of: (r) => (isFinished(r) ? r.progress?.at : r.epochs[r.epochs.length - 1]?.at), text: duration },
      ...differing(runs).map((name) => ({ name, of: (r) => r.settings?.[name], text: setting })),
    ],
    runs,
    (r) => r.id,
    chosenRun(runs).id,
  );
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
