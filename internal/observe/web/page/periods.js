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
  run.periods ? periodText(run, run.periods.earlier + epoch) : `${run.term('epoch')} ${epoch}`;

// finalText says which periods give the final scores.
export function finalText(run) {
  const n = run.periods.final_periods;
  return `progressive, last ${n === 1 ? 'period' : `${n} periods`}`;
}
