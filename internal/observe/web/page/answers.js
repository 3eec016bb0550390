// The answers of a chat model to a few prompts, before training and after an epoch.
import { h } from './dom.js';

export const hasAnswers = (predictions) => predictions.samples.some((s) => s.reply !== undefined);

// answerRows returns a row for each prompt. before and now are predictions; either may be undefined.
export function answerRows(before, now, heading) {
  const cell = (name, text, missing, kind) =>
    h('div', { class: text === undefined ? 'pending' : kind }, h('h3', {}, name), h('div', {}, text === undefined ? missing : text || '(empty)'));
  return (now ?? before).samples.map((s, i) =>
    h(
      'li',
      { title: `sample ${s.sample}` },
      cell('Prompt', s.text, '(empty)', 'prompt'),
      cell('Answer in the data', s.label, '(empty)', 'truth'),
      cell('Before training', before?.samples[i]?.reply, 'not recorded', 'truth'),
      cell(heading, now?.samples[i].reply, 'follows when the epoch has ended', 'reply'),
    ),
  );
}
