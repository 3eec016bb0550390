// The user's preferences, kept in local storage if the browser allows it.

const chosen = {};
const key = (name) => 'dlnode.' + name;

export function remember(name, value) {
  chosen[name] = value;
  try {
    if (value == null) localStorage.removeItem(key(name));
    else localStorage.setItem(key(name), JSON.stringify(value));
  } catch {
    /* Storage is off or full: the choice holds until the page is closed. */
  }
}

export function recall(name) {
  if (!(name in chosen)) {
    try {
      chosen[name] = JSON.parse(localStorage.getItem(key(name)));
    } catch {
      chosen[name] = null;
    }
  }
  return chosen[name];
}
