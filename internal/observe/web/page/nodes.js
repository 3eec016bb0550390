// The nodes: each node's share of the work, its throughput and its step time breakdown, and the overall speedup.
import { byId, h, write, show, list } from './dom.js';
import { si, percent, millis } from './format.js';
import { isFinished } from './data.js';
import { isActive } from './state.js';

const parts = [
  ['compute', 'compute', (p) => p.compute - p.data],
  ['data', 'waiting for data', (p) => p.data],
  ['reduce', 'all-reduce', (p) => p.reduce],
  ['update', 'update', (p) => p.update],
];

export function showNodes(run) {
  const place = byId('nodes');
  const { summary = '', advice = '' } = run.speedup ?? {};
  const nodes = nodesOf(run);
  show(place, !!summary || nodes.length > 0);
  if (!place.firstChild) build(place);
  const [head, rows, key, speedup, hint] = place.children;
  for (const title of head.querySelectorAll('span')) show(title, nodes.some((n) => n.rank >= 0));
  write(speedup, summary && `Speedup: ${summary}.`);
  write(hint, advice && `Advice: ${advice}.`);
  show(speedup, !!summary);
  show(hint, !!advice);
  list(rows, nodes, (n) => n.name, makeNode, updateNode);
  show(
    key,
    nodes.some((n) => n.phases_ms),
  );
}

// nodesOf returns the nodes to list, with the lost ones last. It leaves out what is no longer true of an inactive run.
// A node counts as lost only to others, so the only node of a run is unreachable instead.
function nodesOf(run) {
  const isLost = (n) => n.role === 'lost' && !run.isAlone();
  const byName = (a, b) => a.name.localeCompare(b.name, 'en', { numeric: true });
  const nodes = [...run.nodes].sort((a, b) => isLost(a) - isLost(b) || byName(a, b));
  if (isActive(run)) return nodes;
  const role = isFinished(run) ? '' : 'unreachable';
  return nodes.map((n) => (isLost(n) ? n : { name: n.name, zone: n.zone, role, rank: -1 }));
}

// gpuOf describes the GPU of a node, if it has one.
function gpuOf({ device }) {
  if (!device?.total_bytes) return '';
  return `${device.name}, ${si(device.used_bytes ?? 0)}B of ${si(device.total_bytes)}B`;
}

function build(place) {
  place.append(
    h('div', { class: 'columns' }, h('h2', { id: 'nodes-title' }, 'Nodes'), h('span', {}, 'work'), h('span', {}, 'samples/s')),
    h('ul', { class: 'nodes' }),
    h(
      'ul',
      { class: 'phases-key', 'aria-label': 'Phases of a step' },
      parts.map(([kind, name]) => h('li', {}, h('i', { class: 'phase ' + kind }), name)),
    ),
    h('p', { class: 'note speedup' }),
    h('p', { class: 'note speedup' }),
  );
}

function makeNode() {
  return h(
    'li',
    {},
    h('p', { class: 'who' }, h('b'), h('span')),
    h('span', { class: 'amount' }),
    h('span', { class: 'amount' }),
    h(
      'div',
      { class: 'phases', role: 'img' },
      parts.map(([kind]) => h('i', { class: 'phase ' + kind })),
    ),
    h('span', { class: 'amount step' }),
  );
}

function updateNode(e, n) {
  const [who, share, speed, phases, step] = e.children;
  const isLost = n.role === 'lost';
  e.classList.toggle('gone', isLost);
  write(who.firstChild, n.name);
  const onStandby = n.role === 'standby';
  const lag = onStandby && n.lag_seconds && `${Math.round(n.lag_seconds)} s behind`;
  const holding = isLost ? null : n.holding;
  const needed = holding && !holding.may_turn_off && 'keep on';
  write(who.lastChild, [isLost ? '× lost' : n.role === 'worker' ? '' : n.role, lag, n.zone, !isLost && gpuOf(n), needed].filter(Boolean).join(', '));
  const verdict = holding && (needed ? `The run depends on this machine: ${holding.reason}.` : 'This machine may be turned off.');
  e.title = [n.self && 'This node serves the page.', verdict].filter(Boolean).join(' ');
  write(share, isLost || n.rank < 0 ? '' : percent(n.share));
  write(speed, isLost || n.rank < 0 ? '' : si(n.samples_per_second));
  const p = isLost || onStandby ? null : n.phases_ms;
  for (const part of [phases, step]) show(part, !!p);
  write(step, p ? millis(p.compute + p.reduce + p.update) : '');
  if (p) showPhases(phases, p);
}

function showPhases(bar, p) {
  parts.forEach(([, , of], i) => {
    bar.children[i].style.flexGrow = Math.max(0, of(p));
  });
  bar.title = 'Step time: ' + parts.map(([, name, of]) => `${name} ${millis(Math.max(0, of(p)))}`).join(', ');
  bar.setAttribute('aria-label', bar.title);
}
