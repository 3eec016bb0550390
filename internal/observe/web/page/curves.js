// The curves that a figure shows for a set of runs, and the readout at the cursor.
import { h, write, list } from './dom.js';
import { multiples, roundUp, timeStep } from './scale.js';
import { ascending, nearest } from './reduce.js';
import { value, metric, si, clock, duration, integer, title } from './format.js';
import { isMinor, isLoss, isChange, signOf } from './events.js';
import { columnOf, placeOf, shownScalars } from './data.js';
import { periodAt, periodText } from './periods.js';

const few = 8; // maximum number of runs for which all curves are drawn
const labelLength = 10; // characters that fit between two ticks
const calm = 0.003; // minimum smoothing of per-step curves, as a fraction of the axis; their range is drawn as a band

// spanOf returns the smoothing window as a fraction of the axis. The cube gives finer control over small windows.
const spanOf = ({ smoothing }) => smoothing ** 3 / 12;

// possibleAxis returns the chosen x axis, or that of steps while a run cannot know how long its first epoch is.
export function possibleAxis(runs, by) {
  const lacksEpochs = (run) => run.steps.step.length > 0 && !run.stepsPerEpoch() && !run.periods;
  return by === 'epoch' && runs.some(lacksEpochs) ? 'step' : by;
}

// axisOf returns how a run's steps and epochs are placed on the chosen x axis.
function axisOf(run, by) {
  const perEpoch = run.stepsPerEpoch();
  if (by === 'time') return { column: 'at', factor: 1, of: (thing) => thing.at };
  if (by === 'step' || !(perEpoch || run.periods)) return { column: 'step', factor: 1, of: (thing) => thing.step };
  return { column: 'epoch', factor: 1, of: (thing) => thing.period ?? placeOf(run, thing.step) };
}

// placedEpochs omits the epochs without a time from the axis of time. Another node may have ended them.
const placedEpochs = (run, { by }) => (by === 'time' ? run.epochs.filter((e) => e.at) : run.epochs);

const baseOf = (run) => (run.base ? [{ epoch: run.initialEpoch(), step: 0, at: 0, values: run.base }] : []);

// pointAt returns the epoch or the scored period of a run that is nearest to x, or undefined.
export function pointAt(run, x, options) {
  const placed = placedEpochs(run, options);
  const points = run.periods ? scoredPeriods(run, placed, options) : [...baseOf(run), ...placed];
  return points[nearest(points.map(axisOf(run, options.by).of), x)];
}

// pointText names an epoch or a scored period.
export function pointText(run, point) {
  if (!run.periods) return `${run.term('epoch')} ${point.epoch}`;
  const period = point.period ?? run.periods.earlier + point.epoch;
  return Number.isNaN(period) ? 'last periods' : `period ${period}`;
}

function linesOf(run, scalar, options, look, many) {
  const axis = axisOf(run, options.by);
  const placed = placedEpochs(run, options);
  const base = baseOf(run);
  const epochs = (points, name, style) => ({
    run,
    name,
    xs: points.map(axis.of),
    factor: 1,
    from: startOf(run, name, options),
    ys: points.map((e) => e.values[name]),
    points,
    style: { smoothing: spanOf(options), opacity: look.opacity, width: look.width, mark: look.mark, ...style },
  });
  const lines = [];
  const hasSteps = run.steps[columnOf(scalar)]?.length > 0;
  if (hasSteps) lines.push({ ...column(run, options, columnOf(scalar), stepStyle(run, look, many)), name: 'step' });
  const isValidated = !!run.periods || [...base, ...run.epochs].some((e) => 'val_' + scalar in e.values);
  const validated = run.periods ? scoredPeriods(run, placed, options) : [...base, ...placed];
  const isOnlyValidated = isValidated && !run.periods && !run.epochs.some((e) => scalar in e.values);
  if (!isOnlyValidated && (!many || !(hasSteps || isValidated))) lines.push(epochs(placed, scalar, { colour: look.colour }));
  if (isValidated && !(many && hasSteps))
    lines.push(epochs(validated, 'val_' + scalar, { colour: look.second, dash: [5, 4] }));
  return lines;
}

// scoredPeriods returns the points of a progressive validation. Those of earlier nights have no step and no time.
// It omits the first period, which the initial weights have scored.
function scoredPeriods(run, epochs, { by }) {
  if (by === 'epoch') return run.periods.scored.filter((p) => p.period > 1);
  return epochs.filter((e) => run.periods.earlier + e.epoch > 1);
}

const byPeriod = (runs, { by }) => by === 'epoch' && runs.length > 0 && runs.every((r) => r.periods);

// startOf returns the position before which a line has no values. Of earlier nights, only the scores are known.
function startOf(run, name, options) {
  if (!byPeriod([run], options)) return -Infinity;
  return name.startsWith('val_') ? 1.5 : run.periods.earlier;
}

// stepStyle draws the per-step curve behind the per-epoch curve, if there is one.
function stepStyle(run, look, many) {
  if (many) return { ...look, coarse: true };
  if (!run.epochs.length) return { ...look, width: 1.5 };
  return { ...look, width: 1, opacity: look.mark == null ? 0.4 : 0.22, band: look.mark == null && 0.13, mark: null };
}

function column(run, options, name, style) {
  const axis = axisOf(run, options.by);
  return {
    run,
    name,
    fine: true,
    from: startOf(run, name, options),
    xs: run.steps[axis.column],
    factor: axis.factor,
    ys: run.steps[name],
    style: { smoothing: spanOf(options) + calm, ...style },
  };
}

// figureOf describes the figure for the visible runs. look returns the style of a run.
export function figureOf(runs, options, look, chosen) {
  const many = runs.length > few;
  const { scalars, omitted } = shownScalars(runs);
  const tall = innerWidth < 700 ? [210, 140] : [scalars.length > 3 ? 220 : 270, scalars.length > 3 ? 140 : 180];
  const ordered = many ? [...runs.filter((r) => r !== chosen), ...runs.filter((r) => r === chosen)] : runs;
  const panels = scalars.map((s, i) => ({
    id: s,
    title: title(s, chosen) + keysText(runs, s),
    yTitle: title(s, chosen),
    height: tall[i ? 1 : 0],
    log: options.log && runs.some((r) => r.metric(s).better === 'lower'), // it would distort scores between 0 and 1
    empty: `after the first ${chosen.periods ? 'period' : chosen.term('epoch')}`,
    lines: ordered.flatMap((r) => linesOf(r, s, options, look(r), many)),
  }));
  const measured = (many ? [chosen] : runs).filter((r) => r.steps.step.length);
  if (measured.length) {
    const style = (r) => ({ colour: runs.length > 1 ? look(r).colour : '--muted', width: 1.25 });
    panels.push(
      {
        id: 'rate',
        title: 'throughput',
        yTitle: 'samples/s',
        sharesAxis: true,
        height: 76,
        fromZero: true,
        lines: measured.map((r) =>
          column(r, options, 'samples_per_second', { ...style(r), smoothing: calm, band: runs.length === 1 && 0.15 }),
        ),
      },
      {
        id: 'world',
        title: 'cluster size',
        yTitle: 'nodes',
        height: 50,
        fromZero: true,
        integers: true,
        signs: true,
        lines: measured.map((r) => column(r, options, 'world', { ...style(r), smoothing: 0, stairs: true })),
      },
    );
    if (runs.every((r) => r.isAlone())) panels.pop();
  }
  const marks = marksOf(chosen, options);
  const stops = ascending([...stopsOf(runs, options), ...marks.filter((m) => m.line).map((m) => m.x)]);
  const xTitle = options.by === 'time' ? 'training time' : chosen.term(options.by);
  const figure = { panels, by: options.by, xTitle, ...rangeOfRuns(runs, options), marks, stops, omitted };
  return byPeriod(runs, options) ? { ...figure, ...periodAxis(runs, figure.hi) } : figure;
}

// keysText lists the other names that a scalar has in the logs of Keras.
function keysText(runs, scalar) {
  const keys = new Set(runs.map((r) => r.metric(scalar).key).filter((key) => key && key !== scalar));
  return keys.size ? ` (${[...keys].slice(0, 3).join(', ')}${keys.size > 3 ? ', …' : ''})` : '';
}

// periodAxis includes the periods of earlier nights. It labels the periods of a single run with their times.
function periodAxis(runs, learned) {
  const numbers = runs.flatMap((r) => r.periods.scored.map((p) => p.period));
  const lo = Math.min(...runs.map((r) => r.periods.earlier), ...numbers.filter((n) => n > 1));
  const hi = Math.max(learned, lo + 1, ...numbers);
  const spaced = (from, to, n) => multiples(from, to, Math.max(1, roundUp((to - from) / n)));
  if (runs.length > 1) return { lo, hi, xTitle: 'period', ticks: spaced };
  const timeOf = (n) => periodAt(runs[0], n)?.from;
  const share = Math.min(1, labelLength / (timeOf(numbers.at(-1))?.length || 1));
  const ticks = (from, to, n) => spaced(from, to, Math.max(1, n * share)).filter(timeOf);
  return { lo, hi, xTitle: 'period', ticks, format: timeOf };
}

function rangeOfRuns(runs, { by }) {
  let hi = 0;
  for (const run of runs) {
    const axis = axisOf(run, by);
    const steps = run.steps[axis.column];
    hi = Math.max(
      hi,
      ...run.epochs.slice(-1).map(axis.of),
      steps.length ? steps[steps.length - 1] * axis.factor : run.progress ? axis.of(run.progress) : 0,
    );
  }
  const lo = by === 'epoch' && runs.length ? Math.min(...runs.map((r) => r.initialEpoch())) : 0;
  if (hi <= lo) hi = lo + 1;
  if (by === 'time') return { lo: 0, hi, ticks: (from, to, n) => multiples(from, to, timeStep(to - from, n)), format: clock };
  const least = by === 'step' || hi - lo >= 2 ? 1 : 0; // fractional epochs only matter early in a run
  return { lo, hi, ticks: (from, to, n) => multiples(from, to, Math.max(least, roundUp((to - from) / n))) };
}

function marksOf(run, { by }) {
  const axis = axisOf(run, by);
  return run.events
    .filter((e) => !isMinor(e))
    .map((e) => ({ x: axis.of(e), event: e, lost: isLoss(e), sign: signOf(e), line: isChange(e) }));
}

// stopsOf returns the positions for the arrow keys, apart from membership changes: the epochs of the longest run, or its steps.
function stopsOf(runs, { by }) {
  const longest = runs.reduce((a, b) => (b.epochs.length > a.epochs.length ? b : a), runs[0]);
  if (!longest) return [];
  if (byPeriod(runs, { by })) return longest.periods.scored.map((p) => p.period);
  const axis = axisOf(longest, by);
  return longest.epochs.length ? longest.epochs.map(axis.of) : longest.steps[axis.column].map((x) => x * axis.factor);
}

// valueAt returns the point of a line nearest to x, or its last point if x is null. An epoch may have no value.
export function valueAt(line, x) {
  if (x != null && x < line.from) return null;
  const i = x == null ? line.ys.findLastIndex((y) => y !== undefined) : nearest(line.xs, x / line.factor);
  return i < 0 ? null : { x: line.xs[i] * line.factor, y: line.ys[i], point: line.points?.[i] };
}

// placeText describes position x: the epoch, step and time of the selected run, and nearby events.
export function placeText(x, run, { by }, marks, near) {
  const axis = axisOf(run, by);
  const i = nearest(run.steps[axis.column], x / axis.factor);
  const perEpoch = run.stepsPerEpoch();
  const parts = [];
  if (byPeriod([run], { by })) parts.push(periodText(run, Math.max(1, Math.round(x))));
  else if (i >= 0) {
    if (run.periods) parts.push(periodText(run, Math.ceil(run.steps.epoch[i])));
    else if (perEpoch) parts.push(`${run.term('epoch')} ${run.steps.epoch[i].toFixed(1)}`);
    parts.push(`step ${integer(run.steps.step[i])}`, clock(run.steps.at[i]));
  } else parts.push(by === 'time' ? duration(x) : `${by} ${Math.round(x)}`);
  const distance = (m) => Math.abs(m.x - x);
  const close = marks
    .filter((m) => m.line && distance(m) < near)
    .sort((a, b) => distance(a) - distance(b))
    .slice(0, 2);
  return [...parts, ...close.map((m) => `${m.event.node ?? ''} ${m.event.kind}`.trim())].join('  ·  ');
}

const names = { step: 'steps', samples_per_second: '', world: '' };
const validationName = (run) => (run.periods ? 'progressive validation' : run.term('validation'));
const nameOf = (line) => names[line.name] ?? (line.name.startsWith('val_') ? validationName(line.run) : 'training');
const formats = { samples_per_second: si, world: String, step: value };
const textOf = (line, y) => formats[line.name]?.(y) ?? metric(line.name, y);

// writeKey writes the legend of a panel. For a single run it includes the values at x.
export function writeKey(panel, x, single) {
  const isShown = (l) => l.ys.length && (!l.fine || x != null || (l.name === 'step' && !l.run.epochs.length));
  const lines = single
    ? panel.spec.lines.filter(isShown).sort((a, b) => (a.name === 'step') - (b.name === 'step'))
    : distinct(panel.spec.lines);
  list(
    panel.key,
    lines,
    (l) => l.name,
    (l) => h('span', { class: l.name === 'step' ? 'item step' : 'item' }, nameOf(l) && [sample(l, single), nameOf(l)], h('b'), h('small')),
    (e, l) => {
      const at = single && valueAt(l, x);
      write(e.querySelector('b'), at ? textOf(l, at.y) : '');
      write(e.lastChild, at?.point ? pointText(l.run, at.point) : '');
    },
  );
}

// distinct returns a line of each kind.
function distinct(lines) {
  const kinds = new Map(lines.filter((l) => nameOf(l) && l.name !== 'step').map((l) => [l.name, l]));
  return [...kinds.values()];
}

function sample(line, single) {
  const kind = line.name === 'step' ? 'fine' : line.name.startsWith('val_') ? 'dashed' : 'solid';
  return h('i', { class: 'sample ' + kind, style: { 'border-color': `var(${single ? line.style.colour : '--muted'})` } });
}

// spokenText is what a screen reader says at x.
export function spokenText(place, panels, x, namesRuns) {
  const said = panels.flatMap((p) =>
    p.spec.lines
      .filter((l) => l.name !== 'step')
      .slice(0, 6)
      .map((l) => {
        const at = valueAt(l, x);
        if (at?.y === undefined) return '';
        const name = `${namesRuns ? l.run.name : ''} ${nameOf(l)} ${p.spec.yTitle ?? p.spec.title}`;
        return `${name} ${textOf(l, at.y)}`.trim();
      }),
  );
  return [place, ...said].filter(Boolean).join(', ');
}
