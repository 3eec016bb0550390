// The state of a run and of its model, in the words of the page.
import { isFinished } from './data.js';
import { epochText } from './periods.js';

// isActive reports whether a node is known to work on a run.
export const isActive = (run) => !isFinished(run) && run.state !== 'unreachable';

// hasFailed reports whether a run has ended with an error.
export const hasFailed = (run) => isFinished(run) && !!run.error;

// stateOf names the state of a run.
export function stateOf(run) {
  if (hasFailed(run)) return 'failed';
  if (run.state === 'waiting' && run.waiting) return `waiting for ${run.waiting.replace(/^waiting for /, '')}`;
  return run.state || 'starting';
}

// savedEpoch returns the epoch whose weights a finished run has saved. The initial weights have the initial epoch.
export function savedEpoch(run) {
  if (run.state !== 'finished' || run.periods) return undefined;
  return run.result?.restored_base ? run.initialEpoch() : run.modelEpoch()?.epoch;
}

// modelText names the weights of an epoch, and says whether they are the saved model once there is one.
export function modelText(run, epoch) {
  const name = epoch === run.initialEpoch() ? 'initial weights' : epochText(run, epoch);
  const saved = savedEpoch(run);
  if (saved === undefined) return name;
  return `${name} (${epoch === saved ? 'saved model' : 'not the saved model'})`;
}
