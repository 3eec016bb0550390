// What training has changed: the scores of a finished run, and the validation of the base beside that of the run's model.
import { byId, h, show } from './dom.js';
import { columnFormat, metric, title, integer, plural, capital } from './format.js';

let drawn;

export function showEffect(run) {
  const [model, card] = [run.modelEpoch(), run.result?.scores];
  const state = JSON.stringify([run.id, run.base, model, card]);
  if (state === drawn) return;
  drawn = state;
  const tables = [card && scoresOf(card), run.base && validationOf(run, model)].filter(Boolean);
  show(byId('effect'), tables.length > 0);
  byId('effect').replaceChildren(h('h2', { id: 'effect-title' }, run.base ? 'Before and after' : 'Scores'), h('div', { class: 'tables' }, tables));
}

const row = (name, ...cells) => h('tr', {}, h('th', { scope: 'row' }, name), cells.map((c) => h('td', {}, c)));
const table = (headings, rows) =>
  h('table', {}, h('thead', {}, h('tr', {}, headings.map((text) => h('th', { scope: 'col' }, text)))), h('tbody', {}, rows));

// validationOf compares the base with an epoch, which is undefined until the first one has ended.
function validationOf(run, epoch) {
  const names = [...new Set(['val_loss', ...Object.keys(run.base)])];
  const format = columnFormat(names.flatMap((n) => [run.base[n], epoch?.values[n]]));
  const rows = names.map((n) => row(title(n, run), metric(n, run.base[n], format), h('b', {}, metric(n, epoch?.values[n], format))));
  const after = `After ${run.term('epoch')} ${epoch?.epoch ?? 1}`;
  return h('div', {}, table([`${capital(run.term('validation'))} set`, 'Before training', after], rows));
}

// shownScores returns the scores of a scorecard.Card by which the model is judged.
const shownScores = (card) => card.weighted_scores ?? card.scores ?? [];

// scoreFormat returns the format of all numbers of a scorecard.Card.
export const scoreFormat = (card) => columnFormat(shownScores(card).flatMap((s) => [s.base?.value, s.model.value]));

// scoresOf shows a scorecard.Card.
function scoresOf(card) {
  const format = scoreFormat(card);
  const estimate = (e, tag) => (e ? [h(tag, {}, format(e.value)), h('small', {}, `${format(e.low)} to ${format(e.high)}`)] : '–');
  const rows = shownScores(card).map((s) =>
    row(
      [s.title, s.records !== card.records && h('small', {}, plural(s.records, 'record'))],
      estimate(s.base, 'span'),
      estimate(s.model, 'b'),
      h('span', { class: s.verdict === 'worse' ? 'verdict worse' : 'verdict' }, s.conclusion || s.verdict),
    ),
  );
  const records = (card.of > card.records ? `${integer(card.records)} of ` : '') + plural(card.of, `${card.split ?? 'held-out'} record`);
  const notes = ['ranges are 95 % confidence intervals', ...(card.notes ?? [])].map((text) => h('p', { class: 'note' }, capital(text)));
  return h('div', { class: 'scroll' }, table([records, capital(card.base ?? 'base'), 'Saved model', 'Change'], rows), notes);
}
