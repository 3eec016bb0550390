// Axes: the mapping from values to pixels, and the choice of ticks.

export class Scale {
  // Values from lo to hi are mapped to pixels from start to end.
  constructor(lo, hi, start, end, log = false) {
    Object.assign(this, { lo, hi, start, end, log });
    this.from = log ? Math.log10(lo) : lo;
    this.factor = (end - start) / ((log ? Math.log10(hi) : hi) - this.from || 1);
  }

  at(x) {
    return this.start + ((this.log ? Math.log10(x) : x) - this.from) * this.factor;
  }

  has(x) {
    return x >= this.lo && x <= this.hi;
  }

  value(pixel) {
    const x = this.from + (pixel - this.start) / this.factor;
    return this.log ? 10 ** x : x;
  }

  // ticks returns about count round values.
  ticks(count) {
    if (this.log) return logTicks(this.lo, this.hi, count);
    const all = multiples(this.lo, this.hi, roundUp((this.hi - this.lo) / count));
    return all.length > 1 || count > 8 ? all : this.ticks(2 * count); // a single tick does not show a scale
  }
}

// roundUp returns the next of 1, 2, 5, 10, 20 ... times a power of ten.
export function roundUp(x) {
  const power = 10 ** Math.floor(Math.log10(x));
  return power * [1, 2, 5, 10].find((m) => x <= m * power * (1 + 1e-9));
}

export function multiples(lo, hi, step) {
  const all = [];
  for (let i = Math.ceil(lo / step - 1e-9); i * step <= hi + step * 1e-9; i++) all.push(i * step);
  return all;
}

function logTicks(lo, hi, count) {
  const decades = Math.log10(hi / lo);
  const each = decades > count ? [1] : decades > count / 3 ? [1, 3] : [1, 2, 5];
  const all = [];
  for (let power = Math.floor(Math.log10(lo)); power <= Math.log10(hi); power++) {
    for (const m of each) {
      const tick = m * 10 ** power;
      if (tick >= lo && tick <= hi) all.push(tick);
    }
  }
  return all.length > 1 ? all : new Scale(lo, hi, 0, 1).ticks(count);
}

// timeStep returns a round tick interval in seconds.
export function timeStep(span, count) {
  const steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400];
  return steps.find((s) => span / s <= count) ?? 86400 * roundUp(span / count / 86400);
}

// label writes a tick with as many digits as distinguish it from the next one.
export function label(x, ticks) {
  const step = ticks.length > 1 ? Math.min(...ticks.slice(1).map((t, i) => t - ticks[i])) : Math.abs(x) || 1;
  if (x === 0) return '0';
  if (step < 1e-5) return x.toExponential(Math.abs(x) > 20 * step ? 1 : 0).replace('-', '−');
  if (Math.abs(x) >= 1e6) return +(x / 1e6).toPrecision(4) + 'M';
  if (Math.abs(x) >= 1e4) return +(x / 1e3).toPrecision(4) + 'k';
  return x.toFixed(Math.max(0, -Math.floor(Math.log10(step) + 1e-9))).replace('-', '−');
}
