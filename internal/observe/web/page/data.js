// The state that the stream has reported so far. observe/run.go describes the fields and how updates are merged.

// Columns of the curves within epochs, by their names in the stream.
const columns = ['step', 'at', 'loss', 'samples_per_second', 'world'];

// columnOf returns the name of the column that has a scalar for each step. Most runs have only that of the loss.
export const columnOf = (scalar) => (scalar === 'loss' ? scalar : 'values.' + scalar);

// placeOf returns the position of a step among the epochs, or the periods: number n is learned from n − 1 to n.
// Those that have not ended are assumed to have equal lengths.
export function placeOf(run, step) {
  const { epochs, progress } = run;
  let [lo, hi] = [0, epochs.length];
  while (lo < hi) {
    const middle = (lo + hi) >> 1;
    if (epochs[middle].step < step) lo = middle + 1;
    else hi = middle;
  }
  const from = epochs[lo - 1] ?? { epoch: run.initialEpoch(), step: 0 };
  const end = { epoch: progress?.epochs ?? 0, step: progress?.steps ?? 0 };
  const to = epochs[lo] ?? (run.periods ? end : { epoch: from.epoch + 1, step: from.step + run.stepsPerEpoch() });
  const part = to.step > from.step ? (step - from.step) / (to.step - from.step) : 0;
  return (run.periods?.earlier ?? 0) + from.epoch + part * (to.epoch - from.epoch);
}

// number parses a train.Number, which is a string if it is not finite.
export function number(x) {
  if (typeof x !== 'string') return x ?? NaN;
  return x === '+Inf' ? Infinity : x === '-Inf' ? -Infinity : NaN;
}

const numbers = (values) => Object.fromEntries(Object.entries(values ?? {}).map(([name, v]) => [name, number(v)]));

// isFinished reports whether a run has ended.
export const isFinished = (run) => run.state === 'finished' || run.state === 'stopped';

// plainName removes the prefix of validation from the name of a value.
export const plainName = (name) => name.replace(/^val_/, '');

// isElement reports whether a scalar is one element of a log with several values, such as f1_score[3].
export const isElement = (scalar) => scalar.endsWith(']');

const mostScalars = 21; // as in package chart

// shownScalars returns the scalars that get a panel and a column, and the number of the others. Elements come last.
export function shownScalars(runs) {
  const all = [...new Set(runs.flatMap((r) => r.scalars))].sort((a, b) => isElement(a) - isElement(b));
  return { scalars: all.slice(0, mostScalars), omitted: Math.max(0, all.length - mostScalars) };
}

// Settings that are listed first if the stream does not say which ones the job file sets.
const commonSettings = ['epochs', 'batch.global', 'optimizer', 'optimizer.learning_rate', 'loss'];

class Run {
  name = '';
  state = '';
  scalars = [];
  epochs = [];
  events = [];
  nodes = [];
  predictions = new Map(); // by epoch

  // number selects the colour and the marker of a run.
  constructor(id, number) {
    Object.assign(this, { id, number });
    this.steps = Object.fromEntries(columns.map((c) => [c, []]));
  }

  take(change) {
    const { id, base, epochs, steps, events, predictions, ...rest } = change;
    if (rest.progress && rest.progress.at !== this.progress?.at) this.heardAt = performance.now(); // of the elapsed time
    Object.assign(this, rest);
    if (base) this.base = numbers(base);
    if (rest.periods) this.takePeriods(rest.periods);
    if (epochs) this.takeEpochs(epochs);
    if (steps) this.takeSteps(steps);
    if (!this.scalars.length && steps?.loss.some(Number.isFinite)) this.scalars = ['loss']; // an epoch names them all
    if (events) this.takeEvents(events);
    if (predictions) this.takePredictions(predictions);
    this.steps.epoch = this.steps.step.map((step) => placeOf(this, step));
  }

  // metric returns what the legend says of a value, such as val_loss: {better, definition, key}. Each may be missing.
  metric(name) {
    return this.legend?.metrics?.find((m) => m.name === plainName(name)) ?? {};
  }

  // term returns the run's own word for one of the page, such as "call" for "epoch".
  term(word) {
    return this.legend?.terms?.[word] ?? word;
  }

  // initialEpoch returns the number of epochs before the first one of the run.
  initialEpoch() {
    return this.legend?.initial_epoch ?? 0;
  }

  isValidated() {
    const hasValidation = (e) => Object.keys(e.values).some((name) => name !== plainName(name));
    return !!this.periods || this.epochs.some(hasValidation);
  }

  // monitored returns the name of the value that early stopping monitors. The job may spell it otherwise.
  monitored() {
    const monitor = this.settings?.['early_stopping.monitor'] ?? '';
    const plain = plainName(monitor);
    const name = this.legend?.metrics?.find((m) => m.scalar === plain)?.name ?? plain;
    return plain === monitor ? name : 'val_' + name;
  }

  // takePeriods names the scores of each period as the values of an epoch are named.
  takePeriods({ scored, final, ...rest }) {
    const values = (p) => numbers(Object.fromEntries(this.scalars.map((name, i) => ['val_' + name, p.scores?.[i]])));
    const all = (scored ?? []).map((p) => ({ ...p, values: values(p) }));
    this.periods = { ...rest, scored: all, final: final && numbers(final) };
  }

  takeEpochs(epochs) {
    const all = new Map(this.epochs.map((e) => [e.epoch, e]));
    for (const e of epochs)
      all.set(e.epoch, { ...e, values: numbers(e.values), learning_rate: number(e.learning_rate) });
    this.epochs = [...all.values()].sort((a, b) => a.epoch - b.epoch);
  }

  takeSteps({ values = {}, ...steps }) {
    const have = this.steps.step;
    for (const [scalar, column] of Object.entries(values)) {
      steps[columnOf(scalar)] = column;
      this.steps[columnOf(scalar)] ??= have.map(() => NaN);
    }
    const isNew = !have.length || steps.step[0] > have[have.length - 1];
    if (isNew) steps.step.forEach((_, i) => appendStep(this.steps, steps, i));
    else this.steps = mergeSteps(this.steps, steps);
  }

  // Earlier epochs omit the fields that are the same in all epochs.
  takePredictions({ earlier = [], ...newest }) {
    const complete = (samples) => samples.map((s, i) => ({ ...newest.samples[i], others: undefined, right: undefined, ...s }));
    for (const old of earlier)
      if (!this.predictions.has(old.epoch)) this.predictions.set(old.epoch, { ...newest, ...old, samples: complete(old.samples) });
    this.predictions.set(newest.epoch, newest);
  }

  takeEvents(events) {
    const all = new Map(this.events.map((e) => [e.id, e]));
    for (const e of events) all.set(e.id, e);
    this.events = [...all.values()].sort((a, b) => a.at - b.at);
  }

  // modelEpoch returns the epoch whose weights are the run's model: the best one with early_stopping.restore_best, else the last.
  // Until the stream reports the best epoch, it is computed by the rule of early stopping. Restored initial weights are epoch 0.
  // With periods, the values are the final scores.
  modelEpoch() {
    if (this.periods) return this.periods.final && { values: this.periods.final };
    if (this.result?.restored_base && this.base) return { epoch: this.initialEpoch(), values: this.base };
    const reported = this.epochs.find((e) => e.epoch === this.result?.best_epoch);
    const stopping = (name) => this.settings?.['early_stopping.' + name];
    if (reported || !stopping('restore_best')) return reported ?? this.epochs.at(-1);
    const monitor = this.monitored();
    const sign = { min: 1, max: -1 }[stopping('mode')] ?? { lower: 1, higher: -1 }[this.metric(monitor).better];
    let best;
    for (const e of sign ? this.epochs.slice(stopping('start_from_epoch') ?? 0) : []) {
      if (e.within_round || !Number.isFinite(e.values[monitor])) continue;
      if (!best || sign * e.values[monitor] < sign * best.values[monitor] - (stopping('min_delta') ?? 0)) best = e;
    }
    return best ?? this.epochs.at(-1);
  }

  // settingGroups returns the names of the settings as [heading, names] pairs: those that the job file sets, in its order, then
  // the defaults. Without the stream's optional field "given" there is one group, which has no heading.
  settingGroups() {
    const names = Object.keys(this.settings ?? {});
    const given = new Set(this.given?.map((path) => this.settingAt(path)) ?? commonSettings);
    const first = [...given].filter((n) => names.includes(n));
    const rest = names.filter((n) => !first.includes(n));
    if (!this.given) return [['', [...first, ...rest]]];
    return Object.entries({ 'From the job file': first, Defaults: rest }).filter(([, group]) => group.length);
  }

  // settingAt returns the name of the setting at a path of the job. Names omit the kinds of sections, as in
  // optimizer.learning_rate for optimizer.adam.learning_rate.
  settingAt(path) {
    return path.split('.').reduce((name, part) => (this.settings?.[name] === part ? name : `${name}.${part}`));
  }

  // isAlone reports whether the run has never had a second node.
  isAlone() {
    return this.nodes.length <= 1 && !(this.progress?.world > 1) && this.steps.world.every((n) => n <= 1);
  }

  // done returns the number of steps, with the computed part of the current one.
  done() {
    const p = this.progress;
    return p ? p.step + (p.doing === 'training' ? (p.part ?? 0) : 0) : 0;
  }

  // stepsPerEpoch returns the number of steps in an epoch, or 0 if it is not known yet.
  stepsPerEpoch() {
    const last = this.epochs[this.epochs.length - 1];
    if (last) return last.step / (last.epoch - this.initialEpoch());
    const p = this.progress;
    return p?.epochs > this.initialEpoch() ? p.steps / (p.epochs - this.initialEpoch()) : 0;
  }
}

// alike reports whether two layers differ at most in their names.
export const alike = (a, b) => a.kind === b.kind && a.parameters === b.parameters && a.frozen === b.frozen && `${a.shape}` === `${b.shape}`;

// folded divides layers into blocks that occur some times in a row. It folds a block if that hides at least three layers.
export function folded(layers) {
  const groups = [];
  for (let at = 0; at < layers.length; ) {
    let best = { length: 1, times: 1, hidden: 2 };
    for (let length = 1; at + 2 * length <= layers.length; length++) {
      let end = at + length;
      while (end < layers.length && alike(layers[end], layers[end - length])) end++;
      const times = Math.floor((end - at) / length);
      if (length * (times - 1) > best.hidden) best = { length, times, hidden: length * (times - 1) };
    }
    groups.push({ block: layers.slice(at, at + best.length), times: best.times });
    at += best.length * best.times;
  }
  return groups;
}

function appendStep(steps, from, i) {
  for (const name in steps) steps[name].push(number(from[name]?.[i]));
}

// mergeSteps merges two sorted lists of steps. If both contain a step, the new one wins.
function mergeSteps(old, add) {
  const merged = Object.fromEntries(Object.keys(old).map((c) => [c, []]));
  const append = (from, i) => appendStep(merged, from, i);
  let i = 0;
  for (let j = 0; j < add.step.length; j++) {
    for (; i < old.step.length && old.step[i] < add.step[j]; i++) append(old, i);
    if (old.step[i] === add.step[j]) i++;
    append(add, j);
  }
  for (; i < old.step.length; i++) append(old, i);
  return merged;
}

export class Store {
  runs = new Map(); // by id, in the order of the stream
  search = null;
  pages = [];

  take(update) {
    for (const change of update.runs ?? []) {
      if (!this.runs.has(change.id)) this.runs.set(change.id, new Run(change.id, this.runs.size));
      this.runs.get(change.id).take(change);
    }
    if (update.search) this.search = update.search;
    if (update.pages) this.pages = update.pages;
  }

  // isOver reports whether no more updates will arrive.
  isOver() {
    const runs = [...this.runs.values()];
    const search = this.search;
    if (search && search.trials.filter((t) => t.state !== 'training').length < search.planned) return false;
    return runs.length + (search ? 1 : 0) > 0 && runs.every(isFinished);
  }
}
