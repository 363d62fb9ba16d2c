// This module shows problems with their remedies.

import { renderActions } from './actions.js';
import { byId, element, find, setText, syncChildren } from './dom.js';
import { isLive, live } from './live.js';
import { renderTables } from './tables.js';
import { renderCommand, renderWarnings } from './widgets.js';

/** @import { Problem } from './protocol.js' */

/** @param {HTMLElement} box @param {Problem[]} problems */
export function renderProblemList(box, problems) {
  const create = () => element('div', { class: 'callout' },
    element('h2'), element('p'), element('p', { class: 'remedy' }), element('div', { class: 'command' }),
    element('a', { class: 'button' }), element('div', { class: 'toolbar' }));
  syncChildren(box, problems, ({ key }) => key, create, (node, problem) => {
    const { title, message, critical = false, remedy, command, actions, guests, page = '', pageLabel } = problem;
    node.classList.toggle('critical', critical);
    setText(find(node, 'h2'), title);
    setText(find(node, 'p'), message);
    setText(find(node, '.remedy'), remedy);
    const hasRemedyHere = page || (guests && actions);
    renderCommand(find(node, '.command'), hasRemedyHere ? '' : command);
    setText(find(node, 'a'), pageLabel);
    find(node, 'a').setAttribute('href', page);
    renderActions(find(node, '.toolbar'), actions);
  });
}

export function renderProblems() {
  const { problems = [], notes = [], keptDisks, denied } = live.status ?? {};
  renderWarnings(byId('problems-denied'), denied);
  renderProblemList(byId('problems'), problems);
  renderProblemList(byId('notes'), notes);
  renderTables(byId('kept-disks'), keptDisks?.rows && [keptDisks]);
  setText(byId('no-problems'), problems.length === 0 && isLive() && !denied ? 'Nothing requires your attention.' : '');
}
