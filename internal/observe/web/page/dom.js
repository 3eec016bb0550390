// Creating and updating elements. User-supplied strings enter the page only here, and always as text.

export const byId = (id) => document.getElementById(id);

// h creates an element. Function attributes such as onclick become event listeners; false attributes are omitted.
export function h(tag, attributes = {}, ...children) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') e.addEventListener(name.slice(2), value);
    else if (name === 'style') for (const [k, v] of Object.entries(value)) e.style.setProperty(k, v);
    else if (value !== false && value != null) e.setAttribute(name, value === true ? '' : value);
  }
  e.append(...children.flat().filter((c) => c != null && c !== false));
  return e;
}

// write sets the text only if it differs, which avoids layouts and repeated screen reader announcements.
export function write(e, text) {
  if (e.textContent !== String(text)) e.textContent = text;
}

export function show(e, visible) {
  if (e.hidden === visible) e.hidden = !visible;
}

// list keeps one element in parent for each item, in order. It creates elements for new keys and updates all of them.
export function list(parent, items, keyOf, make, update = () => {}) {
  const unused = new Set(parent.children); // two of them may have the same key
  const old = new Map([...unused].map((e) => [e.dataset.key, e]));
  let before = parent.firstElementChild;
  for (const item of items) {
    const key = String(keyOf(item));
    let e = old.get(key);
    old.delete(key);
    unused.delete(e);
    if (!e) {
      e = make(item);
      e.dataset.key = key;
    }
    if (e === before) before = e.nextElementSibling;
    else parent.insertBefore(e, before);
    update(e, item);
  }
  for (const e of unused) e.remove();
}
