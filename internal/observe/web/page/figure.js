// A figure is a stack of panels with a shared x axis and one cursor through all of them. The cursor follows the mouse, a finger,
// or the arrow keys on the axis.
import { h, write, list } from './dom.js';
import { ink } from './theme.js';
import { Scale, label } from './scale.js';
import { nearest } from './reduce.js';
import { sliced, framed } from './frames.js';
import { Panel, gutter, margin } from './panel.js';

const axisHeight = 36; // tick labels and the axis title; as in style.css

export class Figure {
  panels = new Map();
  cursor = null; // a value of x
  spec = null;
  part = null; // the zoomed range of the axis as [from, to], or null
  from = null; // where the mouse was pressed

  // moved is called with the cursor position, or null, and returns the readout for it.
  constructor(parent, name, moved) {
    this.moved = moved;
    this.stack = h('div', { class: 'stack' });
    this.hair = h('div', { class: 'hair', hidden: true });
    this.axis = h('canvas', { class: 'ticks', 'aria-hidden': 'true' });
    this.bubble = h('output', { class: 'bubble', hidden: true, 'aria-hidden': 'true' });
    this.slider = h(
      'div',
      { class: 'axis', role: 'slider', tabindex: 0, 'aria-label': name, 'aria-valuemin': 0, 'aria-valuenow': 0 },
      this.axis,
      this.bubble,
    );
    this.band = h('div', { class: 'band', hidden: true });
    this.all = h('button', { type: 'button', class: 'all', hidden: true }, 'Reset zoom');
    this.element = parent.appendChild(h('div', { class: 'figure' }, this.stack, this.slider, this.hair, this.band, this.all));
    this.paintSoon = sliced(() => this.paint());
    this.showSoon = framed(() => this.show());
    this.listen();
    new ResizeObserver(() => this.paintSoon()).observe(this.element);
  }

  listen() {
    const place = (e) => e.clientX - this.element.getBoundingClientRect().left;
    this.element.addEventListener('pointermove', (e) => this.point(place(e)));
    this.element.addEventListener('pointerdown', (e) => {
      this.point(place(e));
      if (e.pointerType !== 'mouse' || e.button !== 0 || this.cursor == null || e.target === this.all) return;
      this.from = this.cursor;
      this.element.setPointerCapture(e.pointerId);
    });
    this.element.addEventListener('pointerleave', (e) => {
      if (e.pointerType === 'mouse') this.moveTo(null);
    });
    addEventListener('pointerup', () => this.select());
    this.slider.addEventListener('keydown', (e) => this.press(e));
    this.slider.addEventListener('blur', () => this.moveTo(null));
    this.all.addEventListener('click', () => this.look(null));
  }

  // select ends a mouse drag and zooms to the dragged range.
  select() {
    const { from, cursor, xs } = this;
    this.from = null;
    if (from == null) return;
    if (cursor != null && Math.abs(xs.at(cursor) - xs.at(from)) > 8)
      this.look([Math.min(from, cursor), Math.max(from, cursor)]);
    this.showSoon();
  }

  // look zooms to a range of the axis, or resets the zoom for null.
  look(part) {
    this.part = part;
    this.all.hidden = !part;
    this.paintSoon();
  }

  // draw accepts {panels, by, xTitle, lo, hi, ticks, format, marks, stops}. stops are the positions that the arrow keys step through.
  draw(spec) {
    if (spec.by !== this.spec?.by) this.look(null);
    this.spec = spec;
    list(
      this.stack,
      spec.panels,
      (p) => p.id,
      (p) => {
        const panel = new Panel();
        this.panels.set(p.id, panel);
        return panel.element;
      },
    );
    for (const id of this.panels.keys()) if (!spec.panels.some((p) => p.id === id)) this.panels.delete(id);
    for (const p of spec.panels) this.panels.get(p.id).describe(p, p === spec.panels.at(-1));
    this.paintSoon();
  }

  *paint() {
    const { spec } = this;
    const width = this.element.clientWidth;
    if (!spec || width < 2 * gutter) return;
    const xs = new Scale(...(this.part ?? [spec.lo, spec.hi]), gutter, width - margin);
    const panels = [...this.panels.values()];
    const marks = spec.marks.filter((m) => m.line && xs.has(m.x));
    for (const panel of panels) yield* panel.paint(xs, width, marks);
    for (const panel of panels) panel.turn();
    this.xs = xs;
    for (const canvas of this.element.querySelectorAll('.ticks:not([hidden])')) this.drawAxis(canvas, xs, width, spec);
    this.show();
  }

  drawAxis(canvas, xs, width, spec) {
    const ratio = devicePixelRatio || 1;
    Object.assign(canvas, { width: Math.round(width * ratio), height: axisHeight * ratio });
    const c = canvas.getContext('2d');
    c.scale(ratio, ratio);
    c.font = `11px ${getComputedStyle(document.body).fontFamily}`;
    c.fillStyle = ink('--muted');
    c.textBaseline = 'middle';
    const ticks = spec.ticks(xs.lo, xs.hi, Math.max(2, Math.floor(width / 90)));
    for (const t of ticks) {
      const text = spec.format?.(t) ?? label(t, ticks);
      const half = c.measureText(text).width / 2;
      c.fillText(text, Math.min(width - margin - 2 * half + 6, xs.at(t) - half), 12);
    }
    c.textAlign = 'center';
    c.fillText(spec.xTitle, (xs.start + xs.end) / 2, 28);
  }

  point(x) {
    if (this.xs) this.moveTo(Math.min(this.xs.hi, Math.max(this.xs.lo, this.xs.value(x))));
  }

  press(e) {
    const stops = (this.spec?.stops ?? []).filter((x) => this.xs?.has(x));
    const here = this.cursor == null ? stops.length : nearest(stops, this.cursor);
    const to = {
      ArrowLeft: here - 1,
      ArrowRight: here + 1,
      PageUp: here - 10,
      PageDown: here + 10,
      Home: 0,
      End: stops.length - 1,
    }[e.key];
    if (e.key === 'Escape') this.moveTo(null);
    if (to === undefined || !stops.length) return;
    e.preventDefault();
    this.moveTo(stops[Math.min(stops.length - 1, Math.max(0, to))]);
  }

  moveTo(x) {
    if (x === this.cursor) return;
    this.cursor = x;
    this.showSoon();
  }

  // showBand highlights the range over which the mouse is dragged.
  showBand() {
    const { band, from, cursor, xs } = this;
    band.hidden = from == null || cursor == null;
    if (band.hidden) return;
    const [left, right] = [from, cursor].map((x) => xs.at(x)).sort((a, b) => a - b);
    band.style.transform = `translateX(${left}px)`;
    band.style.width = `${right - left}px`;
  }

  // show updates everything that depends on the cursor.
  show() {
    const { xs, cursor, hair, bubble } = this;
    if (!xs) return;
    const { text = '', spoken = '', dots = {} } = this.moved(cursor) ?? {};
    for (const [id, panel] of this.panels) panel.show(dots[id]);
    hair.hidden = bubble.hidden = cursor == null;
    this.showBand();
    this.slider.setAttribute('aria-valuetext', spoken || 'no position; the arrow keys move along the curves');
    if (cursor == null) return;
    const x = xs.at(cursor);
    hair.style.transform = `translateX(${Math.round(x)}px)`;
    write(bubble, text);
    const half = bubble.offsetWidth / 2;
    bubble.style.transform = `translateX(${Math.max(0, Math.min(xs.end + margin - 2 * half, x - half))}px)`;
    this.slider.setAttribute('aria-valuenow', Math.round(cursor));
    this.slider.setAttribute('aria-valuemax', Math.ceil(this.spec.hi));
  }
}
