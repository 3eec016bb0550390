// The static parts of a run: the model's layers and the settings.
import { byId, h, show } from './dom.js';
import { integer, si, setting, plural } from './format.js';
import { folded } from './data.js';

const drawn = {};

export function showLayers(run) {
  const place = byId('layers');
  const layers = run.layers ?? [];
  show(place, layers.length > 0);
  if (drawn.layers === run.layers) return;
  drawn.layers = run.layers;
  const total = layers.reduce((sum, l) => sum + l.parameters, 0);
  const most = Math.max(1, ...layers.map((l) => l.parameters));
  const hasShapes = layers.some((l) => l.shape?.length);
  const head = ['Layer', hasShapes && 'Output shape', 'Parameters'].filter(Boolean);
  place.replaceChildren(
    h(
      'div',
      { class: 'head' },
      h('h2', { id: 'layers-title' }, 'Model'),
      h('span', { class: 'note' }, `${plural(layers.length, 'layer')}, ${si(total)} parameters`),
    ),
    h(
      'div',
      { class: 'scroll' },
      h(
        'table',
        { class: 'layers' },
        h(
          'thead',
          {},
          h(
            'tr',
            {},
            head.map((t) => h('th', { scope: 'col' }, t)),
          ),
        ),
        h(
          'tbody',
          {},
          folded(layers).flatMap(({ block, times }) => [
            times > 1 && h('tr', { class: 'times' }, h('td', { colspan: head.length }, `${times} × ${block.length > 1 ? `these ${block.length} layers` : 'this layer'}:`)),
            ...block.map((l) => layerRow(l, most, times > 1, hasShapes)),
          ]),
        ),
      ),
    ),
  );
}

function layerRow(l, most, isRepeated, hasShapes) {
  const name = l.name.startsWith(l.kind) ? '' : l.name;
  const notes = [name, l.frozen && 'frozen', l.inputs?.length && `inputs: ${l.inputs.join(', ')}`].filter(Boolean).join(' · ');
  return h(
    'tr',
    { class: isRepeated && 'repeated' },
    h('th', { scope: 'row' }, l.kind, notes && h('small', {}, notes)),
    hasShapes && h('td', {}, l.shape?.join(' × ')),
    h(
      'td',
      { class: 'weight' },
      h('i', { style: { width: `${(100 * l.parameters) / most}%` } }),
      h('span', {}, l.parameters ? integer(l.parameters) : '–'),
    ),
  );
}

export function showSettings(run) {
  const place = byId('settings');
  show(place, Object.keys(run.settings ?? {}).length > 0);
  const hash = run.result?.model_sha256;
  if (drawn.settings === run.settings && drawn.given === run.given && drawn.hash === hash) return;
  Object.assign(drawn, { settings: run.settings, given: run.given, hash });
  const row = (name) => h('div', {}, h('dt', {}, name), h('dd', {}, setting(run.settings[name])));
  const group = ([heading, names]) => {
    const rows = h('dl', { class: 'settings' }, names.map(row));
    return heading === 'Defaults' ? h('details', {}, h('summary', {}, plural(names.length, 'default')), rows) : [heading && h('h3', {}, heading), rows];
  };
  place.replaceChildren(
    h('h2', { id: 'settings-title' }, 'Settings'),
    ...run.settingGroups().flatMap(group),
    hash ? h('p', { class: 'note hash' }, 'Model SHA-256 ', h('code', {}, hash)) : '',
  );
}
