// The cluster's events, newest first.
import { byId, h, show, list } from './dom.js';
import { clock, integer } from './format.js';
import { hasFailed } from './state.js';

// Routine events, hidden by default.
const minor = new Set([
  'epoch',
  'checkpoint',
  'pace',
  'view',
  'caught up',
  'copied',
  'copy',
  'refused',
  'data',
  'waiting',
  'finished',
  'resume',
  'checkpoint pause',
]);
const signs = {
  lost: '×',
  expelled: '×',
  left: '−',
  joined: '+',
  link: '!',
  'early stop': '■',
  'checkpoint failed': '!',
  stuck: '!',
  damaged: '!',
  fault: '!',
};
const most = 200; // rows

export const isMinor = (event) => minor.has(event.kind);
export const isLoss = (event) => signs[event.kind] === '×';
export const isChange = (event) => '×+−'.includes(signOf(event));
export const signOf = (event) => signs[event.kind] ?? '·';

let run;
let all = false;

export function showEvents(shown) {
  run = shown;
  const place = byId('events');
  const isOutdated = (e) => e.kind === 'nonfinite' && hasFailed(run); // it announces a retry
  const isShown = (e) => !isMinor(e) && !isOutdated(e);
  show(place, run.events.some((e) => !run.isAlone() || isShown(e)));
  if (!place.firstChild) build(place);
  const rows = run.events
    .filter((e) => all || isShown(e))
    .slice(-most)
    .reverse();
  const [, ol, none] = place.children;
  show(none, !rows.length);
  list(ol, rows, (e) => `${e.id} ${e.at} ${e.text}`, row);
}

function build(place) {
  const toggle = h(
    'button',
    {
      type: 'button',
      class: 'quiet',
      'aria-pressed': 'false',
      onclick: () => {
        all = !all;
        toggle.setAttribute('aria-pressed', all);
        showEvents(run);
      },
    },
    'Details',
  );
  place.append(
    h('div', { class: 'head' }, h('h2', { id: 'events-title' }, 'Events'), toggle),
    h('ol', { class: 'events', tabindex: 0, 'aria-label': 'Events, newest first' }),
    h('p', { class: 'note' }, 'No membership changes.'),
  );
}

function row(e) {
  return h(
    'li',
    { class: isLoss(e) && 'bad' },
    h('time', { title: `step ${integer(e.step)}` }, clock(e.at)),
    h('span', { class: 'sign', 'aria-hidden': 'true' }, signOf(e)),
    h('p', {}, e.text || e.kind),
  );
}
