// A panel is one chart of a figure: a title, a legend and curves over the figure's x axis.
//
// A panel is described by {id, title, yTitle, height, log, lines, sharesAxis}. A line has xs, which are multiplied by factor, ys,
// and a style: {colour, width, dash, opacity, mark, band, stairs, smoothing}. smoothing is the window as a fraction of the axis.
import { h, write, show } from './dom.js';
import { ink } from './theme.js';
import { Scale, label } from './scale.js';
import { smooth, byPixel, bulk, within } from './reduce.js';
import { drawMark } from './marks.js';

export const gutter = 60; // pixels left of the curves, for the axis title and the tick labels; as in style.css
export const margin = 10; // pixels right of them

export class Panel {
  constructor() {
    this.heading = h('h3');
    this.key = h('div', { class: 'key' });
    this.canvas = h('canvas', { 'aria-hidden': 'true' });
    this.tip = h('ul', { class: 'tip', 'aria-hidden': 'true' });
    this.axis = h('canvas', { class: 'ticks', 'aria-hidden': 'true' }); // the figure draws it
    this.spare = document.createElement('canvas'); // back buffer for the next frame
    this.frame = null; // the last complete frame: {image, xs, y, ratio}
    this.element = h(
      'div',
      { class: 'panel' },
      h('div', { class: 'panel-head' }, this.heading, this.key),
      this.canvas,
      this.axis,
      this.tip,
    );
  }

  // describe sets the description for the next paint. The last panel uses the figure's own axis.
  describe(spec, isLast) {
    show(this.axis, !isLast && !spec.sharesAxis);
    this.spec = spec;
    write(this.heading, spec.title);
    this.canvas.style.height = spec.height + 'px';
  }

  // paint draws all lines over this range of x. It yields between them.
  *paint(xs, width, marks) {
    const { spec, spare: image } = this;
    const ratio = devicePixelRatio || 1;
    image.width = Math.round(width * ratio);
    image.height = Math.round(spec.height * ratio);
    const c = image.getContext('2d');
    c.scale(ratio, ratio);
    const y = scaleOf(spec, xs);
    const isEmpty = !spec.lines.some((l) => l.ys.length);
    if (isEmpty) drawNote(c, width, spec);
    else drawGrid(c, y, width, spec);
    drawYTitle(c, (spec.yTitle ?? spec.title) + (y.log ? ' (log scale)' : ''), spec.height);
    for (const m of marks) drawMoment(c, xs.at(m.x), spec, m);
    c.save();
    c.beginPath();
    c.rect(gutter - 4, 0, width - gutter - margin + 8, spec.height);
    c.clip();
    for (const line of spec.lines) {
      drawLine(c, line, xs, y);
      yield;
    }
    c.restore();
    this.next = { image, xs, y, ratio };
  }

  // turn swaps in the frame that was just painted. All panels of a figure swap together.
  turn() {
    this.spare = this.frame?.image ?? document.createElement('canvas');
    this.frame = this.next;
  }

  // show copies the frame to the screen and adds dots at the cursor.
  show(dots = []) {
    const { canvas, frame } = this;
    if (!frame) return;
    const { image, xs, y, ratio } = frame;
    if (canvas.width !== image.width || canvas.height !== image.height)
      Object.assign(canvas, { width: image.width, height: image.height });
    const c = canvas.getContext('2d');
    c.setTransform(1, 0, 0, 1, 0, 0);
    c.clearRect(0, 0, canvas.width, canvas.height);
    c.drawImage(image, 0, 0);
    c.scale(ratio, ratio);
    for (const d of dots) if (xs.has(d.x)) drawDot(c, xs.at(d.x), y.at(d.y), d.colour);
  }
}

function scaleOf(spec, xs) {
  let [lo, hi] = rangeOf(spec, xs);
  const log = spec.log && lo > 0;
  if (log) [lo, hi] = [lo / 1.1, hi * 1.1];
  else if (!spec.fromZero) [lo, hi] = [lo - (hi - lo) * 0.06, hi + (hi - lo) * 0.06];
  else hi *= 1.1;
  return new Scale(lo, hi, spec.height - 5, 5, log);
}

// rangeOf returns the range of the visible values. The first steps of a run may be clipped once there are epoch curves.
function rangeOf({ lines, fromZero }, xs) {
  let lo = fromZero ? 0 : Infinity;
  let hi = -Infinity;
  const hasEpochs = lines.some((l) => !l.fine && l.ys.length > 2);
  for (const { ys, fine, factor, ...line } of lines) {
    const share = !fine ? 1 : hasEpochs && xs.lo <= 0 ? 0.9 : 0.98;
    const [a, b] = bulk(ys, share, Math.max(50, 4000 / lines.length), within(line.xs, xs.lo / factor, xs.hi / factor));
    if (a < lo) lo = a;
    if (b > hi) hi = b;
  }
  if (!(lo <= hi)) return [0, 1];
  return lo === hi ? [lo - (Math.abs(lo) * 0.1 || 0.5) * !fromZero, hi + (Math.abs(hi) * 0.1 || 0.5)] : [lo, hi];
}

// drawYTitle writes the title of a y axis along the left edge.
export function drawYTitle(c, text, height) {
  c.save();
  c.font = `11px ${getComputedStyle(document.body).fontFamily}`;
  Object.assign(c, { textAlign: 'center', textBaseline: 'top', fillStyle: ink('--muted') });
  c.rotate(-Math.PI / 2);
  c.fillText(text, -height / 2, 1, height);
  c.restore();
}

function drawGrid(c, y, width, spec) {
  const ticks = y.ticks(Math.max(1, Math.round(spec.height / 48))).filter((t) => !spec.integers || Number.isInteger(t));
  c.font = `11px ${getComputedStyle(document.body).fontFamily}`;
  c.textAlign = 'right';
  c.textBaseline = 'middle';
  c.lineWidth = 1;
  for (const t of ticks) {
    const at = Math.round(y.at(t)) + 0.5;
    c.strokeStyle = ink('--hairline');
    c.beginPath();
    c.moveTo(gutter, at);
    c.lineTo(width - margin, at);
    c.stroke();
    c.fillStyle = ink('--muted');
    c.fillText(label(t, y.log ? [t] : ticks), gutter - 8, Math.min(spec.height - 6, Math.max(6, at)));
  }
}

// drawMoment draws a membership change as a thin vertical line.
function drawMoment(c, x, { height, signs }, { lost, sign }) {
  c.save();
  c.strokeStyle = ink(lost ? '--alert' : '--muted');
  c.globalAlpha = lost ? 0.75 : 0.45;
  c.setLineDash(lost ? [] : [2, 3]);
  c.beginPath();
  c.moveTo(Math.round(x) + 0.5, 0);
  c.lineTo(Math.round(x) + 0.5, height);
  c.stroke();
  c.restore();
  if (!signs) return;
  c.textAlign = 'left';
  c.font = `600 13px ${getComputedStyle(document.body).fontFamily}`;
  c.fillStyle = ink(lost ? '--alert' : '--ink');
  c.fillText(sign, x + 4, height - 13);
}

function drawNote(c, width, spec) {
  c.textAlign = 'center';
  c.font = `12px ${getComputedStyle(document.body).fontFamily}`;
  c.fillStyle = ink('--muted');
  c.fillText(spec.empty ?? '', gutter + (width - gutter) / 2, spec.height / 2);
}

function drawLine(c, line, xs, y) {
  const style = line.style;
  const points = byPixel(
    line.xs,
    line.factor,
    smooth(line.xs, line.ys, ((style.smoothing ?? 0) * (xs.hi - xs.lo)) / line.factor),
    xs,
    style.coarse ? 2 : 1,
  );
  c.strokeStyle = c.fillStyle = ink(style.colour);
  c.lineJoin = 'round';
  if (style.band) drawBand(c, byPixel(line.xs, line.factor, line.ys, xs), y, style.band);
  c.globalAlpha = style.opacity ?? 1;
  c.lineWidth = style.width ?? 1.5;
  c.setLineDash(style.dash ?? []);
  trace(c, points, y, style.stairs);
  c.stroke();
  c.setLineDash([]);
  if (style.mark != null) drawMarks(c, style.mark, points, y);
  else if (points.x.length === 1) drawMark(c, 0, points.x[0], y.at(points.mean[0]), 2);
  c.globalAlpha = 1;
}

// drawMarks draws a line's marker at some of its points.
function drawMarks(c, mark, points, y) {
  let last = -Infinity;
  for (let i = 0; i < points.x.length; i++) {
    if (points.x[i] - last < 44) continue;
    last = points.x[i];
    drawMark(c, mark, last, y.at(points.mean[i]), 3.2);
  }
}

// drawBand fills the range of the values in each column of pixels.
function drawBand(c, points, y, opacity) {
  c.globalAlpha = opacity;
  c.beginPath();
  for (let i = 0; i < points.x.length; i++) c.lineTo(points.x[i], y.at(points.high[i]));
  for (let i = points.x.length - 1; i >= 0; i--) c.lineTo(points.x[i], y.at(points.low[i]) + 0.5);
  c.fill();
}

function trace(c, points, y, stairs) {
  c.beginPath();
  for (let i = 0; i < points.x.length; i++) {
    const at = y.at(points.mean[i]);
    if (stairs && i) c.lineTo(points.x[i], y.at(points.mean[i - 1]));
    c.lineTo(points.x[i], at);
  }
}

function drawDot(c, x, y, colour) {
  c.beginPath();
  c.arc(x, y, 4, 0, 7);
  c.fillStyle = ink(colour);
  c.strokeStyle = ink('--paper');
  c.lineWidth = 2;
  c.fill();
  c.stroke();
}
