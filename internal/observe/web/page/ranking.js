// Which values of runs can be compared, and which one is the best. The legend of a run says what its metrics are.
import { value, valueTitle } from './format.js';
import { isElement, plainName } from './data.js';

const signs = { lower: 1, higher: -1 };

// bestOf returns the items that share the best finite value. Values that are written alike are a tie.
// It returns none if the direction, 'lower' or 'higher', is unknown.
export function bestOf(items, better, valueOf) {
  const sign = signs[better];
  const finite = sign ? items.filter((item) => Number.isFinite(valueOf(item))) : [];
  const sorted = finite.sort((a, b) => sign * (valueOf(a) - valueOf(b)));
  return sorted.filter((item) => value(valueOf(item)) === value(valueOf(sorted[0])));
}

// resultOf returns a value of the run's model.
export const resultOf = (run, name) => run.modelEpoch()?.values[name];

// mainMetric returns the metric that most of the runs have, or else the loss.
function mainMetric(runs) {
  const counts = new Map();
  for (const name of runs.flatMap((r) => r.scalars)) {
    if (name !== 'loss' && !isElement(name)) counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  const [first] = [...counts].sort((a, b) => b[1] - a[1]);
  return first?.[0] ?? 'loss';
}

// leadingValues returns the names of the main metric and of the loss, on the validation set if a run has one.
export function leadingValues(runs) {
  const prefix = runs.some((r) => r.isValidated()) ? 'val_' : '';
  const main = mainMetric(runs);
  const names = runs.some((r) => r.scalars.includes('loss')) ? [main, 'loss'] : [main];
  return [...new Set(names)].map((name) => prefix + name);
}

// comparedValues adds the leading values of each run that has none of the main metric's.
export function comparedValues(runs) {
  const common = leadingValues(runs);
  const others = runs.filter((r) => resultOf(r, common[0]) === undefined).flatMap((r) => leadingValues([r]));
  return [...new Set([...common, ...others])];
}

// samplesOf identifies the samples on which a run is scored, or returns undefined if they are unknown.
export function samplesOf(run) {
  const periods = run.periods ? ` ${run.periods.final_periods} ${run.periods.scored.at(-1)?.period}` : '';
  return run.legend?.set && run.legend.set + periods;
}

// whyUnranked returns why a value of a run cannot be ranked at all, or undefined.
function whyUnranked(run, name) {
  if (!run.metric(name).better) return 'it is not known whether lower or higher is better';
  if (!samplesOf(run)) return 'it is not known whether the samples are the same';
  if (name === plainName(name) && run.isValidated()) return 'the runs have validation sets';
}

// standing ranks the largest group of runs whose values measure the same thing on the same samples. It returns
// {ranked, best}, both lists of runs, or {reason} if several runs have the value but no two can be compared.
export function standing(runs, name) {
  const having = runs.filter((r) => resultOf(r, name) !== undefined);
  const groups = new Map();
  for (const run of having.filter((r) => !whyUnranked(r, name))) {
    const { better, definition } = run.metric(name);
    const basis = JSON.stringify([better, definition, samplesOf(run)]);
    groups.set(basis, [...(groups.get(basis) ?? []), run]);
  }
  const [ranked = []] = [...groups.values()].sort((a, b) => b.length - a.length);
  if (ranked.length > 1) {
    return { ranked, best: bestOf(ranked, ranked[0].metric(name).better, (r) => resultOf(r, name)) };
  }
  if (having.length < 2) return {};
  const haveSameSamples = new Set(having.map(samplesOf)).size === 1;
  const difference = haveSameSamples ? 'the runs define it differently' : 'the runs are scored on different samples';
  return { reason: having.map((r) => whyUnranked(r, name)).find(Boolean) ?? difference };
}

// bestFigures returns the figures of the header for several runs: the best value of the main metric and of the loss.
export function bestFigures(runs) {
  return leadingValues(runs).flatMap((name) => {
    const { ranked, best } = standing(runs, name);
    if (!best?.length) return [];
    const among = ranked.length < runs.length ? ` (${ranked.length} of ${runs.length} runs are comparable)` : '';
    const [first] = best;
    const winner = best.length > 1 ? `tie of ${best.length} runs` : `best run: ${first.name}, ${modelText(first)}`;
    return { name: valueTitle(name, first), value: value(resultOf(first, name)), note: winner + among };
  });
}

const modelText = (run) => (run.periods ? 'last periods' : `${run.term('epoch')} ${run.modelEpoch().epoch}`);
