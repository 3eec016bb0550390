// Markers that distinguish runs without relying on colour, on the canvas and in the DOM.

// Paths around 0, 0, about eight units wide.
const shapes = [
  'M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0z', // disc
  'M-3.6-3.6h7.2v7.2h-7.2z', // square
  'M0-5L4.6 3.4H-4.6z', // triangle
  'M0-5.2L5.2 0L0 5.2L-5.2 0z', // diamond
  'M0 5L4.6-3.4H-4.6z', // triangle on its tip
  'M-1.4-5h2.8v3.6H5v2.8H1.4V5h-2.8V1.4H-5v-2.8h3.6z', // plus
  'M-5-1.6H5v3.2H-5z', // bar
  'M-5 0L0-5V5z M0 0L5-5V5z', // two triangles
];
const paths = [];

export const colours = shapes.length;

// drawMark fills shape number i at x, y, about 2r wide.
export function drawMark(c, i, x, y, r) {
  paths[i] ??= new Path2D(shapes[i]);
  c.save();
  c.translate(x, y);
  c.scale(r / 4, r / 4);
  c.fill(paths[i]);
  c.restore();
}

// mark makes shape number i for the page, in the colour of a variable of the style sheet.
export function mark(i, colour) {
  const space = 'http://www.w3.org/2000/svg';
  const svg = document.createElementNS(space, 'svg');
  const path = svg.appendChild(document.createElementNS(space, 'path'));
  svg.setAttribute('viewBox', '-6 -6 12 12');
  svg.setAttribute('class', 'mark');
  svg.setAttribute('aria-hidden', 'true');
  path.setAttribute('d', shapes[i]);
  path.style.fill = `var(${colour})`;
  return svg;
}
