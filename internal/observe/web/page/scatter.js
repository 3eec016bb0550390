// A scatter plot of a hyperparameter against the objective, with one dot per trial.
import { h, write } from './dom.js';
import { ink } from './theme.js';
import { Scale, label } from './scale.js';
import { setting, value } from './format.js';
import { framed } from './frames.js';
import { drawYTitle } from './panel.js';

const height = 164, // as in style.css
  left = 58,
  right = 8,
  bottom = 34;

export class Scatter {
  // point is called with the key of the hovered dot, or null; choose with the key of a clicked dot.
  constructor(name, objective, point, choose) {
    Object.assign(this, { name, objective });
    this.canvas = h('canvas', { role: 'img', 'aria-label': `${objective} against ${name}; the table below lists the values` });
    this.note = h('span', { class: 'note' });
    this.element = h('figure', {}, h('figcaption', {}, name, this.note), this.canvas);
    this.drawSoon = framed(() => this.paint());
    let under = null;
    this.canvas.addEventListener('pointermove', (e) => {
      const key = this.keyAt(e.offsetX, e.offsetY);
      if (key !== under) point((under = key));
    });
    this.canvas.addEventListener('pointerleave', () => point((under = null)));
    this.canvas.addEventListener('click', () => choose(under));
    new ResizeObserver(() => this.drawSoon()).observe(this.element);
  }

  draw(points, front) {
    Object.assign(this, { points, front });
    this.drawSoon();
  }

  paint() {
    const width = this.canvas.clientWidth,
      ratio = devicePixelRatio || 1;
    if (!width || !this.points) return;
    Object.assign(this.canvas, { width: width * ratio, height: height * ratio });
    const c = this.canvas.getContext('2d');
    c.scale(ratio, ratio);
    this.place(c, width);
    for (const d of this.dots) if (d.key !== this.front) drawTrial(c, d, false);
    const top = this.dots.find((d) => d.key === this.front);
    if (top) drawTrial(c, top, true);
    write(this.note, top ? setting(top.value) : '');
  }

  // place computes the positions of the dots and draws the axes.
  place(c, width) {
    const ys = this.points.map((p) => p.y);
    const y = new Scale(Math.min(...ys), Math.max(...ys), height - bottom - 10, 8);
    const xs = this.points.map((p) => p.x);
    const isContinuous = xs.every((v) => typeof v === 'number') && new Set(xs).size > 5;
    const x = isContinuous ? numericAxis(xs, width) : categoryAxis(xs.map(setting), width);
    this.dots = this.points.map((p) => ({ key: p.key, isDone: p.isDone, value: p.x, x: x.at(p.x), y: y.at(p.y) }));
    drawScores(c, y, width);
    drawValues(c, x.ticks, width);
    drawYTitle(c, this.objective, height - bottom);
    c.textAlign = 'center';
    c.fillText(this.name, (left + width - right) / 2, height - 7, width - left);
  }

  keyAt(x, y) {
    let key = null;
    let least = 14;
    for (const d of this.dots ?? []) {
      const distance = Math.hypot(d.x - x, d.y - y);
      if (distance < least) [key, least] = [d.key, distance];
    }
    return key;
  }
}

function numericAxis(values, width) {
  const lo = Math.min(...values),
    hi = Math.max(...values);
  const scale = new Scale(lo, hi, left, width - right, lo > 0 && hi / lo > 20);
  const ticks = scale.log ? decades(lo, hi) : scale.ticks(3);
  return {
    at: (v) => scale.at(v),
    ticks: ticks.map((t) => ({
      at: scale.at(t),
      text: scale.log ? String(+t.toPrecision(1)).replace('e-', 'e−') : label(t, ticks),
    })),
  };
}

const decades = (lo, hi) =>
  new Scale(lo, hi, 0, 1, true).ticks(1).filter((t) => /^1(e|0*$)|^0\.0*1$/.test(String(+t.toPrecision(1))));

function drawScores(c, y, width) {
  c.font = `11px ${getComputedStyle(document.body).fontFamily}`;
  c.textAlign = 'right';
  c.textBaseline = 'middle';
  const ticks = y.ticks(3);
  for (const t of ticks) {
    const at = Math.round(y.at(t)) + 0.5;
    c.strokeStyle = ink('--hairline');
    c.beginPath();
    c.moveTo(left - 6, at);
    c.lineTo(width, at);
    c.stroke();
    c.fillStyle = ink('--muted');
    c.fillText(label(t, ticks), left - 12, at);
  }
}

function drawValues(c, ticks, width) {
  c.textAlign = 'left';
  for (const t of ticks) {
    const half = c.measureText(t.text).width / 2;
    c.fillText(t.text, Math.max(left - 6, Math.min(width - 2 * half, t.at - half)), height - bottom + 11);
  }
}

function categoryAxis(values, width) {
  const all = [...new Set(values)].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  const at = (v) => left + ((width - left - right) * (all.indexOf(setting(v)) + 0.5)) / all.length;
  return { at, ticks: all.map((text) => ({ at: at(text), text })) };
}

function drawTrial(c, d, isFront) {
  c.beginPath();
  c.arc(d.x, d.y, isFront ? 5 : 3.5, 0, 7);
  c.fillStyle = c.strokeStyle = ink(isFront ? '--accent' : '--muted');
  c.globalAlpha = isFront ? 1 : 0.55;
  if (d.isDone || isFront) c.fill();
  else c.stroke();
  c.globalAlpha = 1;
}
