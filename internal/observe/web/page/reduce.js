// Smoothing and downsampling of curves to the screen resolution.

// smooth returns an exponential moving average whose weights decay by a factor of e over each span of the x axis, so sparse and
// dense curves become equally smooth. Non-finite values remain gaps.
export function smooth(xs, ys, span) {
  if (!span) return ys;
  const out = new Array(ys.length);
  let sum = 0;
  let weight = 0;
  let last = xs[0];
  for (let i = 0; i < ys.length; i++) {
    const y = ys[i];
    out[i] = y;
    if (!(Math.abs(y) < Infinity)) continue;
    const keep = Math.exp((last - xs[i]) / span);
    last = xs[i];
    sum = sum * keep + y;
    weight = weight * keep + 1;
    out[i] = sum / weight;
  }
  return out;
}

// within returns the index range of the xs from lo to hi, extended by one on each side so that a line reaches the edge.
export function within(xs, lo, hi) {
  return [Math.max(0, nearest(xs, lo) - 1), Math.min(xs.length, nearest(xs, hi) + 2)];
}

// byPixel returns a point for each column of pixels that has values: its x, and the mean, least and greatest value. The xs are
// in order, and are multiplied by factor.
export function byPixel(xs, factor, ys, scale, width = 1) {
  const points = { x: [], mean: [], low: [], high: [] };
  const perValue = (factor * scale.factor) / width;
  const origin = (scale.start - scale.lo * scale.factor) / width;
  let column = NaN;
  let sum = 0;
  let n = 0;
  let low = 0;
  let high = 0;
  const end = () => {
    if (!n) return;
    points.x.push((column + 0.5) * width);
    points.mean.push(sum / n);
    points.low.push(low);
    points.high.push(high);
  };
  const [from, to] = within(xs, scale.lo / factor, scale.hi / factor);
  for (let i = from; i < to; i++) {
    const y = ys[i];
    if (!(Math.abs(y) < Infinity)) continue;
    const at = Math.floor(origin + xs[i] * perValue);
    if (at !== column) {
      end();
      column = at;
      sum = n = 0;
      low = high = y;
    }
    sum += y;
    n++;
    if (y < low) low = y;
    else if (y > high) high = y;
  }
  end();
  return points;
}

// nearest returns the index of the x that is nearest to x, or -1.
export function nearest(xs, x) {
  let low = 0;
  let high = xs.length - 1;
  if (high < 0) return -1;
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (xs[middle] < x) low = middle;
    else high = middle;
  }
  return x - xs[low] < xs[high] - x ? low : high;
}

// ascending returns the distinct values in order. The one after the nearest to a value is then always greater.
export function ascending(values) {
  return [...new Set(values)].sort((a, b) => a - b);
}

// bulk returns the range that contains a given fraction of the values, so that early outliers do not flatten a curve. It
// samples a bounded number of the values between two indices.
export function bulk(values, share, most, [from, to]) {
  const stride = Math.max(1, Math.floor((to - from) / most));
  const some = [];
  for (let i = from; i < to; i += stride) if (Number.isFinite(values[i])) some.push(values[i]);
  some.sort((a, b) => a - b);
  return some.length
    ? [some[Math.floor((some.length - 1) * (1 - share))], some[Math.ceil((some.length - 1) * share)]]
    : [NaN, NaN];
}
