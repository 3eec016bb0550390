// A table that is sorted by clicking a column header.
import { h, write, list } from './dom.js';

const compare = (a, b) =>
  typeof a === 'number' && typeof b === 'number' ? a - b : String(a).localeCompare(String(b), 'en', { numeric: true });
const isEmpty = (x) => x == null || x === '';
const isMissing = (x) => x == null || Number.isNaN(x);

// sortable returns a table. Choose is called with a row that is clicked, pointed with the one below the mouse. Columns are
// {name, of, text, head}: of returns the value of a row, text writes it. The table is sorted by the column that by
// names. A column without values is left out.
export function sortable({ choose, pointed = () => {}, by = null, down = false }) {
  const head = h('tr'),
    body = h('tbody');
  const element = h('div', { class: 'scroll' }, h('table', { class: 'sortable' }, h('thead', {}, head), body));
  let last = [];

  function sort(name) {
    [by, down] = [name, by === name && !down];
    show(...last);
  }

  function show(all, rows, keyOf, chosen) {
    last = [all, rows, keyOf, chosen];
    const columns = all.filter((c) => c.head || rows.some((r) => !isEmpty(c.of(r))));
    const isNumeric = new Set(columns.filter((c) => !c.head && rows.some((r) => typeof c.of(r) === 'number')));
    list(
      head,
      columns,
      (c) => c.name,
      (c) => h('th', { scope: 'col' }, h('button', { type: 'button', onclick: () => sort(c.name) }, c.name)),
      (e, c) => {
        e.setAttribute('aria-sort', by !== c.name ? 'none' : down ? 'descending' : 'ascending');
        e.classList.toggle('number', isNumeric.has(c));
      },
    );
    list(
      body,
      sorted(columns, rows),
      keyOf,
      (r) => h('tr', { onpointerenter: () => pointed(r), onpointerleave: () => pointed(null), onclick: () => choose(r) }),
      (e, r) => {
        e.classList.toggle('chosen', keyOf(r) === chosen);
        list(
          e,
          columns,
          (c) => c.name,
          (c) => (c.head ? h('th', { scope: 'row' }, h('button', { type: 'button' })) : h('td')), // a click on the button is one on the row
          (cell, c) => writeCell(cell, c, c.of(r), isNumeric.has(c)),
        );
      },
    );
  }

  function sorted(columns, rows) {
    const column = columns.find((c) => c.name === by);
    if (!column) return rows;
    return [...rows].sort((a, b) => {
      const [x, y] = [column.of(a), column.of(b)];
      if (isMissing(x) || isMissing(y)) return isMissing(x) - isMissing(y);
      return (down ? -1 : 1) * compare(x, y);
    });
  }
  return { element, show };
}

function writeCell(cell, column, x, isNumeric) {
  write(cell.firstElementChild ?? cell, x == null ? '–' : column.text ? column.text(x) : x);
  cell.classList.toggle('number', isNumeric);
  cell.dataset.column = column.name; // on a phone, each cell shows it
}
