// Formatting of numbers, times and names.

const needsExponent = (x) => x !== 0 && (Math.abs(x) < 1e-4 || Math.abs(x) >= 1e6);

// decimalsOf returns the number of decimals that a number needs for about four significant digits.
function decimalsOf(x) {
  const size = Math.abs(x);
  if (size < 0.01) return size >= 0.001 ? 5 : 6;
  return size >= 1000 ? 0 : size >= 100 ? 1 : size >= 10 ? 2 : size >= 1 ? 3 : 4;
}

// columnFormat returns a function that writes all numbers of a column with the same number of digits: as many as any of them needs.
export function columnFormat(values) {
  const numbers = values.filter((x) => Number.isFinite(x) && x !== 0);
  const hasExponent = numbers.some(needsExponent);
  const decimals = numbers.length ? numbers.reduce((most, x) => Math.max(most, decimalsOf(x)), 0) : 4;
  return (x) => {
    if (x == null) return '–';
    if (!Number.isFinite(x)) return Number.isNaN(x) ? 'NaN' : x > 0 ? '∞' : '−∞';
    return minus(hasExponent ? x.toExponential(2) : x.toFixed(decimals));
  };
}

// value writes a single loss or metric with four significant digits.
export const value = (x) => columnFormat([x])(x).replace(/\.?0+e/, 'e');

// metric formats a value of the scalar with the given name. A metric that is NaN is undefined; a loss that is NaN has diverged.
export const metric = (name, x, format = value) => (Number.isNaN(x) && !name.endsWith('loss') ? 'undefined' : format(x));

// si writes a positive number with three digits: 15.8k.
export function si(x) {
  if (!(x > 0)) return '0';
  if (x < 0.1) return x.toFixed(4);
  const unit = ['', 'k', 'M', 'G', 'T'][Math.min(4, Math.max(0, Math.floor(Math.log10(x * 1.0005) / 3)))];
  const scaled = x / { '': 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12 }[unit];
  return scaled.toFixed(scaled >= 99.95 || Number.isInteger(scaled) ? 0 : scaled >= 9.995 ? 1 : 2) + unit;
}

export const integer = (n) => minus(Math.round(n).toLocaleString('en-US'));
const minus = (text) => text.replaceAll('-', '−');

// duration writes seconds with one or two units: 42 s, 3 min 5 s, 2 h 10 min.
export function duration(seconds) {
  const s = Math.max(0, Math.round(seconds));
  if (s < 60) return seconds > 0 && seconds < 9.95 ? `${+seconds.toFixed(1)} s` : `${s} s`;
  const [big, small, units] =
    s < 3600
      ? [Math.floor(s / 60), s % 60, ['min', 's']]
      : s < 86400
        ? [Math.floor(s / 3600), Math.floor((s % 3600) / 60), ['h', 'min']]
        : [Math.floor(s / 86400), Math.floor((s % 86400) / 3600), ['d', 'h']];
  return small ? `${big} ${units[0]} ${small} ${units[1]}` : `${big} ${units[0]}`;
}

// clock writes seconds for an axis or a list: 0:42, 1:02:05.
export function clock(seconds) {
  const s = Math.max(0, Math.floor(seconds));
  const two = (n) => String(n).padStart(2, '0');
  return s < 3600
    ? `${Math.floor(s / 60)}:${two(s % 60)}`
    : `${Math.floor(s / 3600)}:${two(Math.floor((s % 3600) / 60))}:${two(s % 60)}`;
}

export const millis = (ms) => (ms >= 1000 ? `${(ms / 1000).toFixed(2)} s` : `${ms.toFixed(ms < 10 ? 2 : ms < 100 ? 1 : 0)} ms`);
export const percent = (x, digits = x > 0 && x < 0.0995 ? 1 : 0) => `${(100 * x).toFixed(digits)} %`;
export const plural = (n, thing) => `${integer(n)} ${thing}${n === 1 ? '' : 's'}`;
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

// title turns the name of a scalar into words: val_top_k_accuracy. The accuracy of a language model is that of its tokens.
export const title = (scalar, run) =>
  (run?.tokens ? scalar.replace(/accuracy$/, 'token_accuracy') : scalar)
    .replace(/^val_/, () => `${run?.term('validation') ?? 'validation'} `)
    .replaceAll('_', ' ');

// valueTitle is like title for the name of a value, and always says its set: training loss, validation loss.
export const valueTitle = (name, run) => (name.startsWith('val_') ? '' : 'training ') + title(name, run);

const mostItems = 24; // of a list in the settings; a schedule may have thousands

// setting formats a hyperparameter. A number keeps all its digits.
export function setting(x) {
  if (typeof x === 'number') return minus(x !== 0 && Math.abs(x) < 1e-4 ? x.toExponential() : String(x));
  if (x == null) return '–';
  if (typeof x !== 'object') return String(x);
  if (!Array.isArray(x)) return JSON.stringify(x);
  const items = x.slice(0, mostItems).map(setting).join(', ');
  return x.length > mostItems ? `${items}, … (${plural(x.length, 'value')})` : items;
}
