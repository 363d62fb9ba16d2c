// This module shows the table of guests.

import { isPending, renderAction } from './actions.js';
import { byId, element, find, inputById, setEnabled, setText, syncChildren } from './dom.js';
import { renderLinks } from './links.js';
import { isLive, live } from './live.js';
import { navigate } from './router.js';
import { openTerminal } from './terminal.js';
import { guestPath, renderState, renderWarnings } from './widgets.js';

/** @import { GuestRow } from './protocol.js' */

const shownProblems = 3;
const { compare } = new Intl.Collator('en', { numeric: true });
const deadlineFormat = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' });

const tones = ['bad', 'busy', 'good', 'idle'];
/** The orders by the values of the field "Sort by". @type {Record<string, (a: GuestRow, b: GuestRow) => number>} */
const orders = {
  name: (a, b) => compare(a.group, b.group),
  state: (a, b) => tones.indexOf(a.tone) - tones.indexOf(b.tone) || compare(a.state, b.state),
  host: (a, b) => compare(a.host ?? '', b.host ?? ''),
  newest: (a, b) => compare(b.createdAt, a.createdAt),
  oldest: (a, b) => compare(a.createdAt, b.createdAt),
  deadline: (a, b) => compare(a.endsAt ?? 'never', b.endsAt ?? 'never'),
};

/** @param {GuestRow} guest */
function ageOf({ createdAt }) {
  const minutes = Math.floor((Date.now() - Date.parse(createdAt)) / 60_000);
  if (minutes < 60) return minutes < 1 ? '<1m' : `${minutes}m`;
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)}h` : `${Math.floor(minutes / (24 * 60))}d`;
}

/** @param {GuestRow} guest @param {string[]} words */
function matches({ name, state, host, links = [] }, words) {
  const text = [name, state, host, ...links.map((link) => link.text)].join(' ').toLowerCase();
  return words.every((word) => text.includes(word));
}

/** What each row shows, so that an update skips the unchanged rows. @type {WeakMap<Element, {guest: GuestRow, version: string}>} */
const rendered = new WeakMap();

/** @param {GuestRow} guest */
const createRow = ({ key }) => element('tr', {},
  element('th', { scope: 'row' }, element('a', { href: guestPath(key) }), element('small', { class: 'description' })),
  element('td', {}, element('span', { class: 'state' }), element('small')),
  element('td', {}, element('ul')),
  ...['Host', 'Size', 'Age'].map((label) => element('td', {}, element('span', { 'data-label': label }), element('small'))),
  element('td', {}, element('div', { class: 'toolbar' }, element('button', {}, 'Terminal'), element('button'))));

/** @param {HTMLElement} row @param {GuestRow} guest */
function renderRow(row, guest) {
  const previous = rendered.get(row);
  const version = `${isLive()} ${isPending(guest.key)} ${ageOf(guest)}`;
  if (previous?.guest === guest && previous.version === version) return;
  rendered.set(row, { guest, version });
  setText(find(row, 'a'), guest.name);
  setText(find(row, '.description'), guest.description);
  renderState(find(row, '.state'), guest);
  setText(find(row, 'td small'), guest.message);
  renderLinks(find(row, 'ul'), guest.links);
  const deadline = guest.endsAt && `ends ${deadlineFormat.format(new Date(guest.endsAt))}`;
  [[guest.host, guest.price], [guest.size ?? 'host\'s choice'], [ageOf(guest), deadline]].forEach(([text, note], index) => {
    setText(find(row.children[index + 3], 'span'), text);
    setText(find(row.children[index + 3], 'small'), note);
  });

  const [terminal, power] = row.querySelectorAll('button');
  terminal.ariaLabel = `Terminal ${guest.name}`;
  setEnabled(terminal, isLive() && guest.reachable);
  terminal.onclick = () => {
    navigate(guestPath(guest.key, 'terminal'));
    openTerminal(guest);
  };
  // A focused button stays even without an action, so that the keyboard keeps its place.
  power.hidden = !guest.power && document.activeElement !== power;
  if (guest.power) return renderAction(power, guest.power, guest.name);
  setEnabled(power, false);
  power.classList.remove('pending');
}

const createGroup = () => element('tbody', {}, element('tr', { class: 'group' }, element('th', { scope: 'rowgroup', colspan: '7' })));

/** @param {HTMLElement} body @param {[string, GuestRow[]]} group */
function renderGroup(body, [name, guests]) {
  const heading = /** @type {HTMLElement} */ (body.firstElementChild);
  setText(heading.children[0], name);
  heading.toggleAttribute('hidden', !name || (guests.length === 1 && guests[0].name === name));
  syncChildren(body, guests, ({ key }) => key, createRow, renderRow);
}

/** The rows already describe the problems, so one line only links to the guests, whose overviews have the remedies. */
function renderProblemLine() {
  const { problems = [] } = live.status ?? {};
  const affected = [...new Set(problems.flatMap(({ guests = [] }) => guests).flatMap((key) => live.guests.get(key) ?? []))];
  byId('problem-line').hidden = problems.length === 0;
  byId('problem-line').classList.toggle('critical', problems.some(({ critical }) => critical));
  setText(byId('all-problems'), problems.length === 1 ? '1 problem' : `${problems.length} problems`);
  syncChildren(byId('problem-line'), affected.slice(0, shownProblems), ({ key }) => key,
    ({ key }) => element('a', { href: guestPath(key) }), (link, { name }) => setText(link, name));
}

export function renderGuests() {
  const { keptDisks, denied, connection } = live.status ?? {};
  renderWarnings(byId('denied'), denied);
  renderProblemLine();
  byId('undelete').hidden = !keptDisks?.rows;
  byId('list-controls').hidden = live.guests.size === 0;

  const words = inputById('filter').value.toLowerCase().split(/\s+/);
  const order = inputById('order').value;
  const shown = [...live.guests.values()].filter((guest) => matches(guest, words));
  /** @type {Map<string, GuestRow[]>} */
  const groups = new Map();
  for (const guest of shown.sort((a, b) => orders[order](a, b) || compare(a.key, b.key))) {
    const group = order === 'name' ? guest.group : '';
    if (!groups.has(group)) groups.set(group, []);
    groups.get(group)?.push(guest);
  }
  syncChildren(byId('guests'), [...groups], ([name]) => name, createGroup, renderGroup);
  byId('guests').hidden = groups.size === 0;

  // Only a complete and current list can show that there are no guests.
  let empty = connection === 'stale' || denied ? 'The list of guests is not available.' : 'Loading the guests…';
  if (isLive() && !denied) empty = 'You have no guests. Choose New guest to create one.';
  if (live.guests.size > 0) empty = 'No guest matches the filter.';
  setText(byId('no-guests'), groups.size === 0 ? empty : '');
}

byId('list-controls').oninput = renderGuests;
