// The differences between the models of several runs, as columns of their comparison.
import { alike } from './data.js';
import { integer } from './format.js';

const mostLayers = 4; // that get a column

// modelColumns returns no column if the known models are alike.
export function modelColumns(runs) {
  const models = runs.map((r) => r.layers ?? []).filter((layers) => layers.length);
  const differ = (of) => new Set(models.map(of)).size > 1;
  const totals = Object.entries({
    layers: (layers) => layers.length,
    parameters: (layers) => parametersOf(layers),
    'frozen parameters': (layers) => parametersOf(layers.filter((l) => l.frozen)),
  }).filter(([, of]) => differ(of));
  return [
    ...totals.map(([name, of]) => ({ name, of: (r) => (r.layers?.length ? of(r.layers) : undefined), text: integer })),
    ...differingPlaces(models).map((i) => ({ name: `layer ${i + 1}`, of: (r) => layerText(r.layers?.[i]) })),
  ];
}

const parametersOf = (layers) => layers.reduce((sum, l) => sum + l.parameters, 0);

// differingPlaces returns the first positions at which the models have layers of different forms. Among the layers with
// a known output, it leaves out those that differ only in their parameters, since these follow from their inputs.
function differingPlaces(models) {
  const places = Array.from({ length: Math.max(0, ...models.map((layers) => layers.length)) }, (_, i) => i);
  const isSame = (a, b) => !!a && !!b && alike(a, b);
  const all = places.filter((i) => !models.every((layers) => isSame(layers[i], models[0][i])));
  const formOf = (l) => l && `${l.kind} ${l.frozen} ${l.shape?.length ? l.shape : l.parameters}`;
  const own = all.filter((i) => new Set(models.map((layers) => formOf(layers[i]))).size > 1);
  return (own.length ? own : all).slice(0, mostLayers);
}

function layerText(l) {
  if (!l) return undefined;
  const output = l.shape?.length ? ` → ${l.shape.join(' × ')}` : '';
  const notes = [l.parameters && `${integer(l.parameters)} parameters`, l.frozen && 'frozen'].filter(Boolean);
  return [l.kind + output, ...notes].join(', ');
}
