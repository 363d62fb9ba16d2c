// This module runs the form that creates a guest.

import { asRequestError, request } from './api.js';
import { byId, element, find, inputById, setEnabled, setText } from './dom.js';
import { isLive } from './live.js';
import { renderSuggestions } from './offers.js';
import { currentRoute, navigate } from './router.js';
import { guestPath, renderCommand, renderWarnings, showNotice } from './widgets.js';

/** @import { NewGuest, Result } from './protocol.js' */

const form = /** @type {HTMLFormElement} */ (byId('new-guest'));
/** Each field's ID is its name in NewGuest. */
const fields = /** @type {const} */ ([
  'name', 'host', 'image', 'cpu', 'memory', 'storage', 'lifetime', 'script', 'data', 'checks', 'public',
]);
let submitting = false;

for (const name of fields) {
  const hint = find(/** @type {Element} */ (byId(name).closest('.field')), 'small');
  hint.id ||= `${name}-hint`;
  hint.before(element('p', { id: `${name}-error`, class: 'error' }));
  byId(name).setAttribute('aria-describedby', `${name}-error ${hint.id}`);
}

/** Puts each error beside its field, and focuses the first such field. @param {Record<string, string>} errors */
function showErrors(errors, message = '') {
  for (const name of fields) {
    setText(byId(`${name}-error`), errors[name]);
    byId(name).ariaInvalid = errors[name] ? 'true' : null;
  }
  setText(byId('new-error'), message);
  const first = fields.find((name) => errors[name]);
  if (first) byId(first).focus();
}

/** @param {boolean} dryRun */
async function submit(dryRun) {
  /** @type {NewGuest} */
  const guest = { name: '', script: inputById('script').value, public: inputById('public').checked, dryRun };
  for (const name of fields) if (name !== 'script' && name !== 'public') guest[name] = inputById(name).value.trim();
  showErrors({});
  /** @type {Result} */
  const result = await request('guests', guest);
  byId('dry-run').hidden = !dryRun;
  if (dryRun) {
    setText(byId('yaml'), result.yaml);
    renderWarnings(byId('new-warnings'), result.warnings);
    renderCommand(byId('new-command'), result.command);
    return byId('yaml').focus();
  }
  form.reset();
  if (result.key && currentRoute().screen === 'new') navigate(guestPath(result.key));
  showNotice(result);
}

form.onsubmit = async (event) => {
  event.preventDefault();
  submitting = true;
  renderCreate();
  await submit(event.submitter === byId('preview')).catch((error) => {
    const failure = asRequestError(error);
    showErrors(failure.fields, failure.message);
  });
  submitting = false;
  renderCreate();
};

form.oninput = () => {
  byId('dry-run').hidden = true;
  renderCreate();
};

export function renderCreate() {
  renderSuggestions();
  setEnabled(byId('create'), isLive() && !submitting);
  setEnabled(byId('preview'), isLive() && !submitting);
  setText(byId('privacy'), inputById('public').checked ?
    'Anyone can read the whole deployment, including the startup script. Put no secrets in it.' :
    'The deployment and its startup script are private. The guest\'s host, image, size, price, address and ports are always public.');
}
