// This module shows one guest, with its Overview and Backups tabs.

import { renderActions } from './actions.js';
import { guestQuery } from './api.js';
import { byId, setEnabled, setText } from './dom.js';
import { renderLinks } from './links.js';
import { isLive, keptDisksOf, live } from './live.js';
import { followLog } from './log.js';
import { renderProblemList } from './problems.js';
import { Resource } from './resource.js';
import { currentRoute, navigate } from './router.js';
import { renderTables } from './tables.js';
import { focusTerminal, openTerminal, renderTerminal } from './terminal.js';
import { followUsage } from './usage.js';
import { guestPath, renderCommand, renderState, renderWarnings } from './widgets.js';

/** @import { Action, Backups, GuestDetail, GuestRow } from './protocol.js' */

/** @type {Resource<GuestDetail>} */
const detail = new Resource();
/** @type {Resource<Backups>} */
const backups = new Resource();

/** The count changes after each action and navigation, so that the page fetches the data again. */
let refreshes = 0;
window.addEventListener('hashchange', () => refreshes++);

/** @param {GuestRow} guest */
function renderOverview(guest) {
  const { progress, actions, links, tables, healthy, sshCommand, logCommand } = detail.value ?? {};
  setText(byId('overview-error'), detail.error);
  setText(byId('progress'), progress);
  renderActions(byId('guest-actions'), actions);
  setEnabled(byId('open-terminal'), isLive() && guest.reachable);
  byId('open-terminal').onclick = () => {
    navigate(guestPath(guest.key, 'terminal'));
    openTerminal(guest);
  };
  renderProblemList(byId('guest-problems'), live.status?.problems?.filter((problem) => problem.guests?.includes(guest.key)) ?? []);
  renderLinks(byId('links'), links, true);
  byId('healthy').hidden = !healthy?.rows;
  setText(byId('healthy-title'), `Healthy conditions (${healthy?.rows?.length})`);
  renderTables(byId('healthy-tables'), healthy && [healthy]);
  renderTables(byId('guest-tables'), tables);
  renderCommand(byId('ssh-command'), sshCommand);
  renderCommand(byId('log-command'), logCommand);
}

function renderBackups() {
  const { table, actions, warnings, command } = backups.value ?? {};
  setText(byId('backups-error'), backups.error);
  setText(byId('backups-status'), backups.loading && !table ? 'Loading the backups…' : '');
  setEnabled(byId('refresh-backups'), isLive());
  renderActions(byId('backup-actions'), actions);
  renderWarnings(byId('backup-warnings'), warnings);
  renderTables(byId('backup-tables'), table && [table]);
  renderCommand(byId('backups-command'), command);
}

export function renderGuest() {
  const { key, tab } = currentRoute();
  const guest = live.guests.get(key);
  const absence = isLive() ? 'The list of guests does not contain this guest.' : 'Loading the guest…';
  setText(byId('guest-name'), guest?.name ?? key.split('/')[1] ?? key);
  renderState(byId('guest-state'), guest ?? { state: '', tone: '' });
  setText(byId('guest-message'), guest ? guest.message : absence);
  const repeated = live.status?.problems?.some((problem) => problem.guests?.includes(key) && problem.message === guest?.message);
  byId('guest-message').hidden = tab === 'overview' && Boolean(repeated);
  const disks = live.status && (!guest || tab === 'overview') ? [{ ...live.status.keptDisks, rows: keptDisksOf(key) }] : [];
  renderTables(byId('guest-disks'), disks);
  byId('guest-body').hidden = !guest;
  followLog(tab === 'log' ? guest : undefined);
  followUsage(tab === 'overview' ? guest : undefined);
  byId('tabs').hidden = !guest;
  if (!guest) return;

  for (const name of ['overview', 'terminal', 'log', 'backups']) {
    byId(`tab-${name}`).setAttribute('href', guestPath(key, name));
    byId(`tab-${name}`).ariaCurrent = name === tab ? 'page' : null;
    byId(`panel-${name}`).hidden = name !== tab;
  }
  const version = `${guest.revision} ${refreshes} ${isLive()}`;
  detail.require(`guest?${guestQuery(guest)}`, version);
  if (tab === 'backups') backups.require(`backups?${guestQuery(guest)}`, version);
  renderOverview(guest);
  renderBackups();
  renderTerminal(guest);
}

// A click from the keyboard has the detail 0. It leaves the focus on the tab, because the terminal captures Tab.
byId('tab-terminal').onclick = (event) => {
  if (event.detail === 0 || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  const { key, tab } = currentRoute();
  if (tab !== 'terminal') navigate(guestPath(key, 'terminal'));
  focusTerminal();
};

byId('refresh-backups').onclick = () => backups.reload();

document.addEventListener('acted', (event) => {
  const { verb, key } = /** @type {CustomEvent<Action>} */ (event).detail;
  refreshes++;
  if (key !== currentRoute().key) return;
  if (verb === 'delete') navigate('#/guests');
  else renderGuest();
});
