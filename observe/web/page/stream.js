// Reads the stream of one node, and fails over to another node when it ends.

const longestWait = 8000; // milliseconds between two rounds in which no node answers
const silence = 8000; // milliseconds without a line after which a node counts as dead; it sends one every two seconds

// follow passes each update to the store and calls changed, until nothing more will come. It calls connected with the state of
// the connection: 'live', 'lost' (trying other nodes), 'silent' (none responds), 'refused' (the token is missing) or 'over'.
export async function follow(store, changed, connected) {
  const own = new URL('.', location.href).href;
  let next = [own];
  for (let rounds = 0; !store.isOver();) {
    const { lines, refused } = await read(next.shift(), (update) => {
      store.take(update);
      connected('live');
      changed();
    });
    if (store.isOver()) break;
    if (lines) {
      rounds = 0;
      next = store.pages.slice(1); // without the node that has just ended
    }
    connected(refused ? 'refused' : rounds ? 'silent' : 'lost');
    if (next.length) continue;
    await (refused ? newLink() : pause(Math.min(longestWait, 250 * 2 ** rounds++)));
    next = [...new Set([own, ...store.pages])];
  }
  connected('over');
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
      take(JSON.parse(line));
      lines++;
    }
  }
  clearTimeout(watch);
  return { lines, refused: answer?.status === 401 || answer?.status === 403 };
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
