// Reads the stream of one node, fails over to another node when it ends, and waits for the next run on its own port.
import { Store, isFinished } from './data.js';

const longestWait = 2000; // milliseconds between two rounds in which no node answers
const silence = 8000; // milliseconds without a line after which a node counts as dead; it sends one every two seconds

// follow passes each update to the store and calls changed. It calls connected with the state of the connection:
// 'live', 'lost' (trying other nodes), 'silent' (none responds), 'refused' (the token is missing) or 'over'.
export async function follow(store, changed, connected) {
  const own = new URL('.', location.href).href;
  let next = [own];
  for (let rounds = 0; ; ) {
    const page = next.shift();
    const { lines, isDenied } = await read(page, (update, isFirst) => {
      const failsOver = isFirst && isSameCluster(store, update); // this node may lack some of the history
      if (update.reset && !failsOver) Object.assign(store, new Store());
      store.take(update);
      connected(store.isOver() ? 'over' : 'live');
      changed();
    });
    const refused = isDenied && page === own; // the port of another node may belong to another run by now
    if (lines) {
      rounds = 0;
      next = hasFinalWord(store) ? [] : store.pages.slice(1); // without the node that has just ended
    }
    connected(refused ? 'refused' : store.isOver() ? 'over' : rounds ? 'silent' : 'lost');
    if (next.length) continue;
    if (rounds || refused) {
      markUnreachable(store);
      changed();
    }
    await (refused ? newLink() : pause(Math.min(longestWait, 250 * 2 ** rounds++)));
    next = store.isOver() ? [own] : [...new Set([own, ...store.pages])];
  }
}

// isSameCluster reports whether a complete update comes from processes that the store knows. The ID of a run does not
// tell, since it is the same whenever and wherever its job is trained.
function isSameCluster(store, update) {
  const [run] = update.runs ?? [];
  const known = store.runs.get(run?.id)?.nodes.map((n) => n.incarnation) ?? [];
  return !!run?.nodes?.some((n) => n.incarnation && known.includes(n.incarnation));
}

// hasFinalWord reports whether no other node can know better. A node that has only left cannot tell if all others have.
const hasFinalWord = (store) =>
  store.isOver() && [...store.runs.values()].every((run) => run.state === 'finished' || run.error);

function markUnreachable(store) {
  for (const run of store.runs.values()) {
    if (!isFinished(run) && run.state !== 'unreachable') run.take({ state: 'unreachable', waiting: 'no node answers' });
  }
}

// newLink waits until the part of the address that has the token changes.
const newLink = () => new Promise((done) => addEventListener('hashchange', done, { once: true }));
const pause = (ms) => new Promise((done) => setTimeout(done, ms));

// read passes on the updates of a page until its stream ends, in whatever way, and returns how many there were.
async function read(page, take) {
  const abort = new AbortController();
  let watch = setTimeout(() => abort.abort(), silence);
  let lines = 0;
  const answer = await ask(page, abort.signal);
  if (answer?.ok) {
    for await (const line of linesOf(answer.body)) {
      clearTimeout(watch);
      watch = setTimeout(() => abort.abort(), silence);
      if (!line.trim()) continue;
      take(JSON.parse(line), lines === 0);
      lines++;
    }
  }
  clearTimeout(watch);
  return { lines, isDenied: answer?.status === 401 || answer?.status === 403 };
}

// ask returns nothing if the node doesn't answer.
function ask(page, signal) {
  const address = new URL('api/stream', page.endsWith('/') ? page : page + '/');
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  const headers = token ? { Authorization: 'Bearer ' + token } : {};
  return fetch(address, { headers, signal, cache: 'no-store', credentials: 'omit' }).catch(() => null);
}

// linesOf splits a stream of bytes into lines, until it ends or breaks. A last line without an end is incomplete, and dropped.
async function* linesOf(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = [];
  for (;;) {
    const { done, value } = await reader.read().catch(() => ({ done: true }));
    if (done) return;
    const lines = value.split('\n');
    rest.push(lines.shift());
    while (lines.length) {
      yield rest.join('');
      rest = [lines.shift()];
    }
  }
}
