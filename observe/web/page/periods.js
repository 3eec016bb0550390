// The periods of a run that learns a table in the order of time. Each epoch is a period.
// observe.Periods has the fields.

// timesOf returns the time of a period, or its first and its last.
export const timesOf = (p) => (p.from === p.to ? p.from : `${p.from} to ${p.to}`);

// periodAt returns the scored period with a number, or undefined.
export const periodAt = (run, n) => run.periods.scored?.find((p) => p.period === n);

// periodText names a period by its number, and by its time if that is known.
export function periodText(run, n) {
  const p = periodAt(run, n);
  return p ? `period ${n} (${timesOf(p)})` : `period ${n}`;
}

// epochText names an epoch, or its period.
export const epochText = (run, epoch) =>
  run.periods ? periodText(run, run.periods.earlier + epoch) : `epoch ${epoch}`;

// finalText says which periods give the final scores.
export function finalText(run) {
  const n = run.periods.final_periods;
  return `progressive, last ${n === 1 ? 'period' : `${n} periods`}`;
}

// placeOf returns the position of a step among the periods: period n is learned from n − 1 to n.
// The periods that have not ended are assumed to have equal lengths.
export function placeOf(run, step) {
  const { epochs, progress } = run;
  let [lo, hi] = [0, epochs.length];
  while (lo < hi) {
    const middle = (lo + hi) >> 1;
    if (epochs[middle].step < step) lo = middle + 1;
    else hi = middle;
  }
  const from = epochs[lo - 1] ?? { epoch: 0, step: 0 };
  const to = epochs[lo] ?? { epoch: progress?.epochs ?? 0, step: progress?.steps ?? 0 };
  const part = to.step > from.step ? (step - from.step) / (to.step - from.step) : 0;
  return run.periods.earlier + from.epoch + part * (to.epoch - from.epoch);
}
