// The model's predictions for some validation samples after each epoch.
import { byId, h, write, show } from './dom.js';
import { percent, value } from './format.js';
import { number } from './data.js';
import { hasAnswers, answerRows } from './answers.js';
import { savedEpoch, modelText } from './state.js';

let drawn = [];
let run;
let chosen = null; // an epoch, or null for that of the saved model or else the latest

export function showPredictions(shown) {
  if (run !== shown) chosen = null;
  run = shown;
  const place = byId('predictions');
  show(place, run.predictions.size > 0);
  if (!run.predictions.size) return;
  if (!place.firstChild) build(place);
  const [head, grid] = place.children;
  const isChat = [...run.predictions.values()].some(hasAnswers);
  const initial = run.initialEpoch(); // a chat has its answers beside those of any other epoch
  const epochs = [...run.predictions.keys()].filter((e) => e > initial || !isChat).sort((a, b) => a - b);
  const saved = savedEpoch(run);
  const epoch = [chosen, saved].find((e) => epochs.includes(e)) ?? epochs.at(-1);
  const slider = head.querySelector('input');
  Object.assign(slider, { max: epochs.length - 1, value: epochs.indexOf(epoch) });
  slider.setAttribute('aria-valuetext', `epoch ${epoch}`);
  slider.oninput = () => {
    chosen = +slider.value === epochs.length - 1 && !run.result ? null : epochs[slider.value];
    showPredictions(run);
  };
  show(slider, epochs.length > 1);
  const [before, now] = [run.predictions.get(initial), run.predictions.get(epoch)];
  const which = modelText(run, epoch ?? initial + 1);
  const parent = byId(isChat ? 'lead' : 'results');
  if (place.parentNode !== parent) parent.append(place);
  write(head.firstChild, isChat ? 'Answers' : 'Predictions');
  write(head.querySelector('output'), `${(now ?? before).part ?? 'validation'} ${isChat ? 'prompts' : 'samples'}${now ? `, ${which}` : ''}`);
  const state = [now, before, which];
  if (state.every((x, i) => x === drawn[i])) return;
  drawn = state;
  grid.className = isChat ? 'answers' : 'samples';
  grid.replaceChildren(...(isChat ? answerRows(before, now, `After ${which}`) : now.samples.map(card)));
}

function build(place) {
  place.append(
    h(
      'div',
      { class: 'head' },
      h('h2', { id: 'predictions-title' }, 'Predictions'),
      h(
        'label',
        { class: 'slide' },
        h('input', { type: 'range', min: 0, step: 1, 'aria-label': 'Epoch of the predictions' }),
        h('output'),
      ),
    ),
    h('ul', { class: 'samples' }),
  );
}

// fit puts more images in a row if they are small.
const fit = ({ target }) => target.closest('ul')?.classList.toggle('small', target.naturalWidth <= 48);

// taggedCard marks the predicted entities in a text, and lists the true ones if they differ.
const taggedCard = (s) =>
  h(
    'li',
    { class: 'tagged', title: s.sample },
    s.pieces.flatMap((p) => [p.type ? h('mark', { class: p.wrong && 'wrong' }, p.text, h('small', {}, `${p.wrong ? ' ×' : ''} ${p.type}`)) : p.text, ' ']),
    !s.right && h('div', { class: 'truth' }, `true: ${s.label}`),
  );

function card(s) {
  if (s.pieces) return taggedCard(s);
  const answers = [s, ...(s.others ?? [])];
  const isImage = s.picture?.startsWith('data:image/');
  return h(
    'li',
    { class: !isImage && 'wide', title: s.sample },
    isImage && h('img', { src: s.picture, alt: `sample ${s.sample}`, onload: fit }),
    (s.text || !isImage) && h('blockquote', {}, s.text ?? s.sample),
    answers.flatMap((a) => [a.name && h('h3', {}, a.name), ...(a.right === undefined ? valuesOf(a) : choiceOf(a))]),
  );
}

// choiceOf shows the predicted class, and the true class if it differs.
function choiceOf({ output, label, right }) {
  const [first] = output;
  const truth = output.find((o) => o.class === label);
  return [
    line(right ? '' : '×', first.class, number(first.value)),
    !right && line('true:', label, truth ? number(truth.value) : 0),
  ];
}

function line(before, name, p) {
  return h(
    'p',
    { class: { '×': 'wrong', 'true:': 'truth' }[before] },
    h('span', {}, before && before + ' ', h('b', {}, name)),
    h('small', {}, percent(p)),
    h('i', { style: { width: `${100 * p}%` } }),
  );
}

const valuesOf = ({ output, label }) => [
  ...output.map((o) => h('p', {}, h('span', {}, o.class ?? 'predicted'), h('b', {}, value(number(o.value))))),
  h('p', { class: 'truth' }, h('span', {}, 'true'), h('span', {}, label)),
];
