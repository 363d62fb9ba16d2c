// This module contains the small parts that several screens share.

import { announce, byId, element, find, setText, syncChildren } from './dom.js';

/** @import { GuestRow, Result } from './protocol.js' */

/** Shows a command with a Copy button, or nothing if the command is empty. @param {HTMLElement} box */
export function renderCommand(box, command = '') {
  if ((box.querySelector('code')?.textContent ?? '') === command) return;
  if (!command) return box.replaceChildren();
  box.replaceChildren(...withCopyButton(element('code', {}, command), command));
}

/** @param {HTMLElement} node @param {string} name */
function withCopyButton(node, name) {
  const button = element('button', { 'type': 'button', 'aria-label': `Copy ${name}` }, 'Copy');
  button.onblur = () => setText(button, 'Copy');
  // If the browser refuses the clipboard, the user can copy the selection.
  button.onclick = () => navigator.clipboard.writeText(node.textContent ?? '').then(() => {
    setText(button, 'Copied');
    announce('The text is on the clipboard.');
  }, () => getSelection()?.selectAllChildren(node));
  return [node, button];
}

/** @param {HTMLElement} box @param {string[]} [warnings] */
export function renderWarnings(box, warnings) {
  syncChildren(box, warnings, (text) => text, () => element('p', { class: 'callout' }), setText);
}

/** @param {HTMLElement} node @param {{state: string, tone: string}} value */
export function renderState(node, { state, tone }) {
  setText(node, state);
  node.dataset.tone = tone;
}

/** Only a web address becomes a link. @param {string} text */
export function externalLink(text, url = '') {
  return /^https?:\/\//.test(url) ? element('a', { href: url, target: '_blank', rel: 'noopener noreferrer' }, text) : text;
}

/** @param {GuestRow['key']} key */
export const guestPath = (key, tab = 'overview') => `#/guests/${encodeURI(key)}/${tab}`;

/** Shows the outcome of an action at the bottom of the window. @param {Result} result */
export function showNotice({ message, command, warnings = [], url }, failed = false) {
  const box = element('div', { class: 'command' });
  renderCommand(box, command);
  byId('notice-body').replaceChildren(
    element('p', { class: failed ? 'error' : '' }, message),
    ...warnings.map((text) => element('p', { class: 'callout' }, text)),
    element('p', { class: 'command' }, ...(url ? withCopyButton(element('code', {}, externalLink(url, url)), 'the link') : [])),
    box,
  );
  byId('notice').hidden = false;
  announce([message, ...warnings].join(' '));
  if (url) find(byId('notice'), 'a')?.focus({ preventScroll: true });
}

export function hideNotice() {
  byId('notice').hidden = true;
  byId('notice-body').replaceChildren(); // It can contain a secret link.
}

byId('dismiss').onclick = () => {
  hideNotice();
  find(document.body, 'main').focus({ preventScroll: true });
};
