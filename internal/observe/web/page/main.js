// The live page: reads the stream and renders changes at most once per frame.
import { byId, show, write } from './dom.js';
import { Store } from './data.js';
import { follow } from './stream.js';
import { startTheme } from './theme.js';
import { options, startChoices, useAxis } from './choices.js';
import { framed } from './frames.js';
import { Figure } from './figure.js';
import { figureOf, placeText, possibleAxis, spokenText, valueAt, writeKey } from './curves.js';
import { startRuns, shownRuns, chosenRun, lookOf, showRuns, writeValues, writeTips, showComparison } from './runs.js';
import { showOverview, stateText } from './overview.js';
import { showEffect } from './effect.js';
import { showNodes } from './nodes.js';
import { showEvents } from './events.js';
import { showConfusion, forgetConfusion } from './confusion.js';
import { showPredictions } from './predictions.js';
import { showLayers, showSettings } from './facts.js';
import { showSearch } from './search.js';
import { showEpochs } from './epochs.js';

const isNarrow = matchMedia('(max-width: 1060px)'); // the list of runs is below the curves
const store = new Store();
const figure = new Figure(byId('figure'), 'Position on the curves', readout);
const render = framed(() => {
  const runs = [...store.runs.values()];
  const run = chosenRun(runs);
  show(byId('empty'), !run && !store.search);
  showSearch(store.search);
  for (const id of ['overview', 'lead', 'work', 'results', 'facts']) show(byId(id), !!run);
  if (run) showRun(runs, run);
  else hideRuns();
});

function hideRuns() {
  document.title = 'dlnode';
  for (const id of ['which', 'comparison']) show(byId(id), false);
}

function showRun(runs, run) {
  document.title = titleOf(run);
  showOverview(runs, run);
  show(byId('which'), runs.length > 1);
  write(byId('which-name'), run.name);
  write(byId('which-state'), stateText(run));
  const heading = byId(runs.length > 1 ? 'which' : 'overview'); // that names the run
  if (heading.nextElementSibling !== byId('lead')) heading.after(byId('lead'));
  showRuns(runs);
  show(byId('progressive'), !!run.periods);
  write(byId('by-epoch'), runs.every((r) => r.periods) ? 'period' : run.term('epoch'));
  useAxis(possibleAxis(shownRuns(runs), options.wanted));
  figure.draw(figureOf(shownRuns(runs), options, lookOf(runs), run));
  show(byId('omitted'), figure.spec.omitted > 0);
  write(byId('omitted-count'), figure.spec.omitted);
  showComparison(runs);
  showEpochs(run, runs.length > 1);
  for (const part of [showEffect, showNodes, showEvents, showConfusion, showPredictions, showLayers, showSettings])
    part(run);
}

function titleOf(run) {
  const p = run.progress;
  return `${p?.steps && run.state === 'training' ? Math.floor((100 * run.done()) / p.steps) + ' % ' : ''}${run.name || 'dlnode'} – dlnode`;
}

// readout updates all values that depend on the cursor.
function readout(x) {
  const runs = [...store.runs.values()];
  const run = chosenRun(runs);
  for (const panel of figure.panels.values()) writeKey(panel, x, runs.length === 1);
  writeValues(runs, x);
  const { lo, hi } = figure.xs;
  writeTips(figure.panels, runs.length > 1 && isNarrow.matches ? x : null, x > (lo + hi) / 2);
  if (x == null || !run) return null;
  const text = placeText(x, run, options, figure.spec.marks, (8 * (hi - lo)) / figure.element.clientWidth);
  return { text, spoken: spokenText(text, [...figure.panels.values()], x, runs.length > 1), dots: dotsAt(x) };
}

function dotsAt(x) {
  const dots = {};
  for (const [id, panel] of figure.panels) {
    const lines = panel.spec.lines.filter((l) => !l.fine || panel.spec.lines.length === 1).slice(0, 16);
    dots[id] = lines.map((l) => ({ ...valueAt(l, x), colour: l.style.colour })).filter((d) => Number.isFinite(d.y));
  }
  return dots;
}

const words = { live: 'live', lost: 'reconnecting', silent: 'no node reachable', refused: 'unauthorized', over: 'ended' };

function connected(state) {
  byId('connection').className = state;
  write(byId('connection-text'), words[state]);
  show(byId('no-token'), state === 'refused');
  show(byId('no-node'), state === 'silent');
  show(byId('waiting'), state !== 'refused' && state !== 'silent');
}

startTheme(() => {
  forgetConfusion();
  render();
});
startChoices(render);
startRuns(render);
follow(store, render, connected);
