// This module shows the offers of hosts.

import { byId, element, inputById, setEnabled, setText, syncChildren } from './dom.js';
import { isLive } from './live.js';
import { Resource } from './resource.js';
import { navigate } from './router.js';
import { renderTables } from './tables.js';
import { renderCommand, renderWarnings } from './widgets.js';

/** @import { Offers, Row } from './protocol.js' */

/** @type {Resource<Offers>} */
const offers = new Resource();
let loads = 0;

/** @param {HTMLElement} toolbar @param {Row} row */
function renderButton(toolbar, row) {
  const button = toolbar.querySelector('button') ?? toolbar.appendChild(element('button', {}, 'Use this host'));
  button.ariaLabel = `Use this host: ${row.cells[0]}`;
  button.onclick = () => {
    inputById('host').value = row.key;
    byId('dry-run').hidden = true;
    navigate('#/new');
  };
}

export function renderOffers() {
  const { table, warnings, command } = offers.value ?? {};
  setEnabled(byId('load-offers'), isLive() && !offers.loading);
  if (loads > 0) setText(byId('offers-status'), offers.loading ? 'Loading the offers…' : '');
  setText(byId('offers-error'), offers.error);
  renderWarnings(byId('offer-warnings'), warnings);
  renderTables(byId('offer-tables'), table && [table], renderButton);
  renderCommand(byId('offers-command'), command);
}

byId('load-offers').onclick = () => {
  offers.require('offers', String(++loads));
  renderOffers();
};

/** Suggests the hosts, and the images of the chosen host, in the form for a new guest. Hosts without a known offer remain possible. */
export function renderSuggestions() {
  const { images = [] } = offers.value ?? {};
  const chosen = inputById('host').value.trim();
  const names = images.filter(({ host, did }) => ['', host, did].includes(chosen)).map(({ name }) => name);
  for (const [id, values] of Object.entries({ images: names, hosts: images.map(({ host }) => host) })) {
    syncChildren(byId(id), [...new Set(values)], (value) => value, () => element('option'), setText);
  }
  const hint = offers.error ? 'The offers cannot be read.' : 'Choose one, or get the host\'s default.';
  setText(byId('image-hint'), offers.loading ? 'Loading the offered images…' : hint);
}

// Reading the offers contacts other accounts' servers, so it waits until the user needs them.
byId('host').onfocus = byId('image').onfocus = () => {
  if (!offers.value && !offers.loading) offers.require('offers', String(++loads));
  renderSuggestions();
};
