// Colours, from the style sheet to the canvas, and the switch between dark and light.
import { byId, write } from './dom.js';
import { remember, recall } from './memory.js';

const system = matchMedia('(prefers-color-scheme: dark)');
const known = new Map();
let probe;

// ink returns the current value of a CSS colour variable, such as '--accent'.
export function ink(name) {
  if (!known.has(name)) {
    probe ??= document.body.appendChild(document.createElement('i'));
    probe.style.color = `var(${name})`;
    known.set(name, getComputedStyle(probe).color);
  }
  return known.get(name);
}

const isDark = () => (recall('theme') ?? (system.matches ? 'dark' : 'light')) === 'dark';

// startTheme calls changed after each change of the colours.
export function startTheme(changed) {
  const apply = () => {
    known.clear();
    document.documentElement.style.colorScheme = isDark() ? 'dark' : 'light';
    write(byId('theme'), isDark() ? 'Light' : 'Dark');
    byId('theme').setAttribute('aria-label', `Switch to ${isDark() ? 'light' : 'dark'} colours`);
  };
  byId('theme').addEventListener('click', () => {
    const other = isDark() ? 'light' : 'dark';
    remember('theme', other === (system.matches ? 'dark' : 'light') ? null : other); // follow the system again
    apply();
    changed();
  });
  system.addEventListener('change', () => {
    apply();
    changed();
  });
  apply();
}
