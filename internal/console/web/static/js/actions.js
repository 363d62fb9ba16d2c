// This module shows the buttons that the server allows, asks for confirmation, and posts the requests.

import { asRequestError, request } from './api.js';
import { byId, element, setEnabled, setText, syncChildren } from './dom.js';
import { isLive, keptDisksOf } from './live.js';
import { renderCommand, showNotice } from './widgets.js';

/** @import { Action, ActionRequest, Result } from './protocol.js' */

const dialog = /** @type {HTMLDialogElement} */ (byId('dialog'));

/** Stop can become Start between the clicks of a double click, so a successful action is pending for at least this long. */
const minPendingMilliseconds = 1000;

/** The pending action of each guest, which disables the guest's buttons. @type {Map<string, Action>} */
const pending = new Map();

/** @param {string} key */
export const isPending = (key) => pending.has(key);

/** The document receives the event "pending" after each change. @param {string} key @param {Action} [action] */
function setPending(key, action) {
  if (action) pending.set(key, action);
  else pending.delete(key);
  document.dispatchEvent(new Event('pending'));
}

/** Opposite actions share a button, so that the focus stays on it. @type {Record<string, string>} */
const sharedButtons = { request: 'start', stop: 'start', resume: 'suspend', abort: 'move' };

/** @param {Action} action */
const buttonOf = ({ verb, value = '' }) => sharedButtons[verb] ?? verb + value;

/** @param {Action} action */
const identity = ({ verb, key, value }) => `${verb} ${key} ${value}`;

/** Posts an action. After a success, the document receives the event "acted". @param {Action} action @param {object} typed */
async function post(action, typed = {}) {
  if (isPending(action.key)) return;
  // The user can close the dialog, or open another one, while the request is in flight.
  const inDialog = () => dialog.open && dialog.dataset.action === identity(action);
  const minimum = new Promise((resolve) => setTimeout(resolve, minPendingMilliseconds));
  setPending(action.key, action);
  if (!inDialog()) showNotice({ message: `${action.label} is pending…`, command: action.command });
  try {
    /** @type {ActionRequest} */
    const body = { key: action.key, uid: action.uid, value: action.value, ...typed };
    /** @type {Result} */
    const result = await request(`actions/${action.verb}`, body);
    if (inDialog()) dialog.close();
    document.dispatchEvent(new CustomEvent('acted', { detail: action }));
    showNotice({ command: action.command, ...result });
    await minimum;
  } catch (error) {
    const { message } = asRequestError(error);
    if (inDialog()) setText(byId('dialog-error'), message);
    else showNotice({ message, command: action.command }, true);
  }
  setPending(action.key);
}

/** @param {Action} action @param {string} subject */
function openDialog(action, subject) {
  const value = element('input', { required: '' });
  const typedName = element('input', { required: '' });
  const fields = [];
  if (action.input) fields.push(element('label', { class: 'field' }, action.input, value));
  const inputs = (action.fields ?? []).map(({ name, label, value: initial = '', checkbox }) => {
    const input = element('input', { name, value: initial, type: checkbox ? 'checkbox' : 'text' });
    fields.push(checkbox ? element('label', { class: 'check' }, input, label) : element('label', { class: 'field' }, label, input));
    return input;
  });
  if (action.confirm) fields.push(element('label', { class: 'field' }, `Type ${action.confirm} to confirm`, typedName));
  byId('dialog-fields').replaceChildren(...fields);
  setText(byId('dialog-title'), action.title ?? action.label);
  setText(byId('dialog-warning'), action.warning ?? subject);
  setText(byId('dialog-error'));
  setText(byId('dialog-submit'), action.label);
  byId('dialog-submit').className = action.confirm ? 'danger' : 'primary';
  renderCommand(byId('dialog-command'), action.command);
  const undelete = action.verb === 'request' ? keptDisksOf(action.key)[0]?.actions?.[0] : undefined;
  byId('dialog-undelete').hidden = !undelete;
  byId('dialog-undelete').onclick = () => undelete && openDialog(undelete, subject);
  byId('dialog-form').onsubmit = (event) => {
    event.preventDefault();
    const mistake = (action.input && !value.value.trim() && `Fill in the field "${action.input}".`) ||
      (action.confirm && typedName.value !== action.confirm && `The name does not match. Type ${action.confirm}, or cancel.`) || '';
    setText(byId('dialog-error'), mistake);
    if (mistake) return;
    const entries = inputs.map((input) => [input.name, input.type === 'checkbox' ? String(input.checked) : input.value.trim()]);
    const typed = { confirm: typedName.value, fields: Object.fromEntries(entries) };
    post(action, { value: action.input ? value.value.trim() : action.value, ...typed });
  };
  Object.assign(dialog.dataset, { action: identity(action), guest: action.key });
  if (!dialog.open) dialog.showModal();
  renderDialog();
  (fields[0]?.control ?? byId('dialog-cancel')).focus();
}

byId('dialog-cancel').onclick = () => dialog.close();

export function renderDialog() {
  const busy = isPending(dialog.dataset.guest ?? '');
  setEnabled(byId('dialog-submit'), isLive() && !busy);
  byId('dialog-submit').classList.toggle('pending', busy);
}

/** The subject tells apart the equal buttons of different rows. @param {HTMLElement} button @param {Action} action */
export function renderAction(button, action, subject = '') {
  const sent = pending.get(action.key);
  const shown = sent && buttonOf(sent) === buttonOf(action) ? sent : action;
  setText(button, shown.label);
  setEnabled(button, isLive() && !sent);
  button.title = shown.command;
  button.classList.toggle('danger', action.verb === 'delete');
  button.classList.toggle('pending', shown === sent);
  button.ariaLabel = subject ? `${shown.label} ${subject}` : null;
  button.onclick = () => (action.warning || action.input || action.confirm ? openDialog(action, subject) : post(action));
}

/** @param {HTMLElement} toolbar @param {Action[]} [actions] */
export function renderActions(toolbar, actions, subject = '') {
  syncChildren(toolbar, actions, buttonOf, () => element('button'), (button, action) => renderAction(button, action, subject));
}
