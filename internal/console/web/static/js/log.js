// This module follows the output of a guest's user data. The server limits the output to 1 MiB.

import { dropSocket, guestQuery, openSocket } from './api.js';
import { byId, setEnabled, setText } from './dom.js';
import { isLive } from './live.js';
import { LogView } from './logview.js';

/** @import { Control, GuestRow } from './protocol.js' */

const output = byId('log');
const status = byId('log-status');

/** @type {WebSocket | undefined} */
let socket;
let followed = '';

/** @param {GuestRow} guest */
function start(guest) {
  dropSocket(socket);
  const view = new LogView(output);
  setText(status, 'Following the output of the startup script…');
  const decoder = new TextDecoder();
  let unwritten = '';
  let reason = 'The connection was lost.';
  const current = socket = openSocket(`log?${guestQuery(guest)}`);
  // One write for each frame keeps the page responsive. The view follows unless the user has scrolled up.
  const write = () => {
    if (socket !== current) return;
    const atEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 24;
    view.write(unwritten);
    unwritten = '';
    if (atEnd) output.scrollTop = output.scrollHeight;
  };
  current.onmessage = ({ data }) => {
    if (typeof data === 'string') {
      reason = /** @type {Control} */ (JSON.parse(data)).message ?? 'The log has ended.';
      return;
    }
    if (!unwritten) requestAnimationFrame(write);
    unwritten += decoder.decode(data, { stream: true });
  };
  current.onclose = () => setText(status, reason);
}

/** Follows a guest's log, or stops without a guest. The log starts again when the guest becomes reachable. @param {GuestRow} [guest] */
export function followLog(guest) {
  const wanted = guest ? `${guestQuery(guest)} ${guest.reachable}` : '';
  setEnabled(byId('reload-log'), isLive());
  if (wanted === followed) return;
  const becameUnreachable = guest && followed === `${guestQuery(guest)} true`;
  followed = wanted;
  if (!guest) return dropSocket(socket);
  byId('reload-log').onclick = () => start(guest);
  if (!becameUnreachable) start(guest);
}
