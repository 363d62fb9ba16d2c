// This module shows the host's view.

import { byId, setText } from './dom.js';
import { isLive, live } from './live.js';
import { renderTables } from './tables.js';
import { renderCommand } from './widgets.js';

export function renderHosting() {
  const { shown, message, tables, command } = live.hosting ?? {};
  setText(byId('hosting-message'), message ?? (isLive() && !shown ? 'This workspace offers no guests.' : ''));
  renderTables(byId('hosting-tables'), tables);
  renderCommand(byId('hosting-command'), command);
}
