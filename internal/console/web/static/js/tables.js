// This module shows the finished tables that the server sends.

import { renderActions } from './actions.js';
import { element, find, setText, syncChildren } from './dom.js';

/** @import { Row, Table } from './protocol.js' */

/** A wide table scrolls, so the keyboard must be able to focus its container. */
function createSection() {
  const table = element('table', {}, element('thead', {}, element('tr')), element('tbody'));
  const scroller = element('div', { class: 'card scroller', tabindex: '0', role: 'group' }, table);
  return element('div', {}, element('h2'), element('p', { class: 'muted' }), scroller);
}

/**
 * @param {HTMLElement} box @param {Table[]} [tables]
 * @param {(toolbar: HTMLElement, row: Row) => void} [renderButtons] replaces the rows' own actions
 */
export function renderTables(box, tables, renderButtons) {
  syncChildren(box, tables, ({ title }) => title, createSection, (section, { title, columns, rows = [], empty }) => {
    const hasButtons = renderButtons || rows.some((row) => row.actions);
    const scroller = find(section, '.scroller');
    setText(find(section, 'h2'), title);
    setText(find(section, 'p'), rows.length === 0 ? empty : '');
    section.hidden = rows.length === 0 && !empty;
    scroller.hidden = rows.length === 0;
    scroller.ariaLabel = title;
    syncChildren(find(section, 'thead tr'), hasButtons ? [...columns, 'Actions'] : columns, (text) => text, () => element('th'), setText);
    scroller.classList.toggle('with-actions', Boolean(hasButtons));
    syncChildren(find(section, 'tbody'), rows, ({ key }) => key, () => element('tr'), (tr, row) => {
      // The null cell contains the buttons.
      syncChildren(tr, hasButtons ? [...row.cells, null] : row.cells, (text, index) => (text === null ? 'actions' : String(index)),
        (text) => (text === null ? element('td', {}, element('div', { class: 'toolbar' })) : element('td')),
        (td, text) => {
          if (text !== null) setText(td, text);
          else if (renderButtons) renderButtons(find(td, 'div'), row);
          else renderActions(find(td, 'div'), row.actions, row.cells.slice(0, 2).join(' '));
        });
    });
  });
}
