// The page header: the progress of the run and the metrics of its model.
import { byId, h, write, show, list } from './dom.js';
import { value, metric, si, duration, integer, percent, title, valueTitle, capital, plural } from './format.js';
import { columnOf, isFinished, number, plainName } from './data.js';
import { scoreFormat } from './effect.js';
import { epochText, finalText } from './periods.js';
import { bestFigures, bestOf, leadingValues } from './ranking.js';
import { isActive, stateOf } from './state.js';

const heartbeat = 5; // seconds between two updates of the elapsed time within a slow step
const leadingScores = 2; // the table below the header has all
const endProbability = 'end_token_probability'; // recipe.EndProbability: a diagnostic, which a warning reports if it is low

export function showOverview(runs, run) {
  const place = byId('overview');
  const [name, state, facts] = runs.length > 1 ? summary(runs) : [run.name || run.job || 'run', subtitle(run), figuresOf(run)];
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
      h('ul', { class: 'warnings' }),
    );
  }
  const [titles, figures, bar, warnings] = place.children;
  writeName(titles.firstChild, name);
  write(titles.lastChild, state);
  showFigures(figures, facts);
  showBar(bar, runs);
  const texts = runs.length > 1 ? runs.filter((r) => r.error).map((r) => `${r.name}: ${r.error}`) : troublesOf(run);
  show(warnings, texts.length > 0);
  list(warnings, texts, String, (text) => h('li', {}, text));
}

// troublesOf returns the error of a run, and the warnings about its model.
const troublesOf = (run) => [run.error, ...(run.result?.assessment?.warnings ?? [])].filter(Boolean).map(capital);

// writeName lets a name wrap between its words, which browsers do only at spaces and hyphens.
function writeName(place, name) {
  if (place.textContent !== name) place.replaceChildren(...name.split(/(?=[_./])/).flatMap((word) => [word, h('wbr')]));
}

// showFigures shows a row of large numbers, each {name, value, note}.
export function showFigures(place, figures) {
  list(
    place,
    figures,
    (f) => f.name,
    () => h('div', {}, h('dt'), h('dd'), h('dd', { class: 'note' })),
    (e, f) => [f.name, f.value, f.note ?? ''].forEach((text, i) => write(e.children[i], text)),
  );
}

function showBar(bar, runs) {
  const sum = (of) => runs.reduce((n, r) => n + of(r), 0);
  const steps = sum((r) => r.progress?.steps ?? 0);
  const isOver = runs.every(isFinished);
  show(bar, steps > 0 || isOver);
  const done = isOver && runs.length > 1 ? 1 : steps ? sum((r) => r.done()) / steps : 0;
  bar.firstChild.style.transform = `scaleX(${done})`;
  bar.setAttribute('aria-valuenow', Math.round(100 * done));
  bar.classList.toggle('ended', isOver);
}

// summary reports which of several runs has the best model.
function summary(runs) {
  const training = runs.filter(isActive).length;
  const ended = runs.every(isFinished) ? 'All ended' : 'None training';
  return [plural(runs.length, 'run'), training ? `${training} training` : ended, bestFigures(runs)];
}

const subtitle = (run) => stateText(run) + (run.positive_class ? `  ·  positive class: ${run.positive_class}` : '');

function placeText(run, p) {
  if (run.state === 'finished') {
    const epochs = run.periods ? `up to ${epochText(run, p.epoch)}` : plural(run.epochs.length || p.epoch, run.term('epoch'));
    return `${epochs}, ${plural(p.step, 'step')}`;
  }
  const epoch = epochText(run, p.epoch) + (p.epochs && !run.periods ? ` of ${p.epochs}` : '');
  return `${epoch}, step ${integer(p.step)}${p.steps ? ` of ${integer(p.steps)}` : ''}`;
}

export function stateText(run) {
  const p = run.progress;
  const place = p && placeText(run, p);
  const doing = isActive(run) && p?.doing;
  const part = doing && p.part && `${doing === 'training' ? 'next step ' : ''}${percent(p.part, 0)} done`;
  const reason = run.state === 'unreachable' && run.waiting;
  return [capital(doing || stateOf(run)), place, part, reason].filter(Boolean).join('  ·  ');
}

// figuresOf returns the scores of a language model, then the metrics of the run's model, followed by the best value of the main metric if
// another epoch had it.
function figuresOf(run) {
  const model = run.modelEpoch();
  const figures = run.tokens && run.result?.scores ? scoreFigures(run.result.scores) : [];
  const modelFigure = (s, note) => ({ name: valueTitle(s, run), value: metric(s, model.values[s]), note });
  if (model && run.periods) {
    const note = finalText(run);
    figures.push(...leadingValues([run]).map((s) => modelFigure(s, note)));
  } else if (model) {
    const scalars = leadingValues([run]).map((s) => (s in model.values ? s : plainName(s)));
    const ended = (s) => (s.startsWith('val_') ? `${run.term('saved model')}, ` : 'in training, ');
    const which = (s) => (run.state === 'finished' ? ended(s) : model === run.epochs.at(-1) ? '' : 'best model, ');
    const epoch = epochText(run, model.epoch).replace(' ', '\u00a0');
    for (const s of scalars.filter((s) => s in model.values)) figures.push(modelFigure(s, which(s) + epoch));
    const [main] = scalars;
    const { better } = run.metric(main);
    const top = bestOf(run.epochs, better, (e) => (e.within_round ? NaN : e.values[main]));
    if (top.length && !top.includes(model)) {
      const name = `${better === 'lower' ? 'lowest' : 'highest'} ${valueTitle(main, run)}`;
      figures.push({ name, value: value(top[0].values[main]), note: epochText(run, top[0].epoch) });
    }
  } else {
    for (const s of run.scalars.filter((s) => run.steps[columnOf(s)]?.length).slice(0, leadingScores))
      figures.push({ name: valueTitle(s, run), value: value(run.steps[columnOf(s)].at(-1)), note: 'last step' });
  }
  const { comparisons: main = [], probabilities = [] } = run.result?.assessment ?? {};
  const isRepeated = (c) => probabilities.length > 0 && c.metric.endsWith('auc');
  const comparisons = [...main.filter((c) => c.metric !== endProbability && !isRepeated(c)), ...probabilities];
  figures.push(...comparisons.flatMap((c) => comparisonFigures(run, c, figures)));
  if (run.progress) figures.push(...progressFigures(run, run.progress));
  return figures;
}

// scoreFigures returns the most important scores of a scorecard.Card, each with that of the base.
function scoreFigures(card) {
  const format = scoreFormat(card);
  const note = (s) => (s.base ? `${card.base}: ${format(s.base.value)}` : 'saved model');
  return (card.scores ?? []).slice(0, leadingScores).map((s) => ({ name: s.title, value: format(s.model.value), note: note(s) }));
}

// comparisonFigures returns the baseline of a metric, after the metric of the saved model unless that is among the shown figures.
function comparisonFigures(run, c, shown) {
  const words = title(c.metric, run); // "training loss" would be the mean of an epoch, not the loss of a model
  const name = c.split === 'train' ? `${words} on the training set` : `${c.split} ${words}`;
  const model = { name, value: value(number(c.model)), note: 'saved model' };
  const baseline = { name: `baseline ${title(c.metric, run)}`, value: value(number(c.baseline)), note: c.rule };
  return shown.some((f) => f.name === name) ? [baseline] : [model, baseline];
}

function progressFigures(run, p) {
  if (!isActive(run)) return [{ name: 'training time', value: duration(p.at) }];
  const since = run.state === 'waiting' ? 0 : Math.min(heartbeat, (performance.now() - run.heardAt) / 1000);
  const elapsed = duration(Math.floor(p.at + since));
  const remaining = { name: 'time remaining', value: p.left ? duration(p.left) : '–', note: `${elapsed} elapsed` };
  return [
    p.steps ? remaining : { name: 'elapsed', value: elapsed },
    { name: 'samples per second', value: p.samples_per_second ? si(p.samples_per_second) : '–' },
    ...(run.isAlone() ? [] : [{ name: p.world === 1 ? 'node' : 'nodes', value: p.world }]),
  ];
}
