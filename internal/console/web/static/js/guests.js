// This module shows the table of guests.

import { renderAction } from './actions.js';
import { byId, element, find, setEnabled, setText, syncChildren } from './dom.js';
import { isLive, live } from './live.js';
import { renderProblemList } from './problems.js';
import { navigate } from './router.js';
import { openTerminal } from './terminal.js';
import { guestPath, renderState, renderWarnings } from './widgets.js';

/** @import { GuestRow } from './protocol.js' */

const shownProblems = 3;
const { compare } = new Intl.Collator('en', { numeric: true });
const deadlineFormat = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' });

/** What each row shows, so that an update skips the unchanged rows. @type {WeakMap<Element, {guest: GuestRow, enabled: boolean}>} */
const rendered = new WeakMap();

/** @param {GuestRow} guest */
const createRow = ({ key }) => element('tr', {},
  element('th', { scope: 'row' }, element('a', { href: guestPath(key) })),
  element('td', {}, element('span', { class: 'state' }), element('small')),
  ...['Host', 'Size', 'Price', 'Deadline'].map((label) => element('td', { 'data-label': label })),
  element('td', {}, element('div', { class: 'toolbar' }, element('button', {}, 'Terminal'), element('button'))));

/** @param {HTMLElement} row @param {GuestRow} guest */
function renderRow(row, guest) {
  const previous = rendered.get(row);
  if (previous?.guest === guest && previous.enabled === isLive()) return;
  rendered.set(row, { guest, enabled: isLive() });
  setText(find(row, 'a'), guest.name);
  renderState(find(row, '.state'), guest);
  setText(find(row, 'small'), guest.message);
  const deadline = guest.endsAt && deadlineFormat.format(new Date(guest.endsAt));
  [guest.host, guest.size, guest.price, deadline].forEach((text, index) => setText(row.children[index + 2], text));

  const [terminal, power] = row.querySelectorAll('button');
  terminal.ariaLabel = `Terminal ${guest.name}`;
  setEnabled(terminal, isLive() && guest.reachable);
  terminal.onclick = () => {
    navigate(guestPath(guest.key, 'terminal'));
    openTerminal(guest);
  };
  // A focused button stays even without an action, so that the keyboard keeps its place.
  power.hidden = !guest.power && document.activeElement !== power;
  if (guest.power) renderAction(power, guest.power, guest.name);
  else setEnabled(power, false);
}

const createGroup = () => element('tbody', {}, element('tr', { class: 'group' }, element('th', { scope: 'rowgroup', colspan: '7' })));

/** @param {HTMLElement} body @param {[string, GuestRow[]]} group */
function renderGroup(body, [name, guests]) {
  const heading = /** @type {HTMLElement} */ (body.firstElementChild);
  setText(heading.children[0], name);
  heading.toggleAttribute('hidden', guests.length === 1 && guests[0].name === name);
  syncChildren(body, guests, ({ key }) => key, createRow, renderRow);
}

export function renderGuests() {
  const { problems = [], denied, connection } = live.status ?? {};
  renderWarnings(byId('denied'), denied);
  renderProblemList(byId('first-problems'), problems.slice(0, shownProblems));
  byId('more-problems').hidden = problems.length <= shownProblems;

  /** @type {Map<string, GuestRow[]>} */
  const groups = new Map();
  for (const guest of [...live.guests.values()].sort((a, b) => compare(a.group, b.group) || compare(a.key, b.key))) {
    if (!groups.has(guest.group)) groups.set(guest.group, []);
    groups.get(guest.group)?.push(guest);
  }
  syncChildren(byId('guests'), [...groups], ([name]) => name, createGroup, renderGroup);
  byId('guests').hidden = groups.size === 0;

  // Only a complete and current list can show that there are no guests.
  let empty = connection === 'stale' || denied ? 'The list of guests is not available.' : 'Loading the guests…';
  if (isLive() && !denied) empty = 'You have no guests. Choose New guest to create one.';
  setText(byId('no-guests'), groups.size === 0 ? empty : '');
}
