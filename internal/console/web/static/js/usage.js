// This module shows a guest's use of CPU, memory and disk while its overview is visible.

import { dropSocket, guestQuery, openSocket } from './api.js';
import { byId, element, find, setText, syncChildren } from './dom.js';

/** @import { Control, GuestRow, Meter, Usage } from './protocol.js' */

const retryMilliseconds = 15_000;
/** The meters keep their place without values, so that the page does not jump. */
const blank = ['CPU', 'Memory', 'Disk'].map((label) => ({ label, text: '', percent: 0 }));

/** @type {WebSocket | undefined} */
let socket;
let followed = '';
let retry = 0;

/** @param {Meter[]} meters @param {string} note */
function render(meters, note) {
  /** @param {Meter} meter */
  const create = ({ label }) => element('label', { class: 'card' }, label, element('b'), element('meter', { max: '100', high: '90' }));
  syncChildren(byId('meters'), meters, ({ label }) => label, create, (node, { text, percent }) => {
    setText(find(node, 'b'), text);
    find(node, 'meter').setAttribute('value', String(percent));
  });
  setText(byId('usage-note'), note);
}

function connect() {
  let reason = 'the connection was lost';
  socket = openSocket(`usage?${followed}`);
  socket.onmessage = ({ data }) => {
    /** @type {Usage | Control} */
    const message = JSON.parse(data);
    if ('meters' in message) render(message.meters, `The guest runs ${message.system || 'Linux'}.`);
    else reason = message.message ?? reason;
  };
  socket.onclose = () => {
    render(blank, `The usage is not available: ${reason}`);
    retry = setTimeout(connect, retryMilliseconds);
  };
}

/** Follows a guest's usage, or stops without a guest. @param {GuestRow} [guest] */
export function followUsage(guest) {
  const wanted = guest?.reachable && !document.hidden ? guestQuery(guest) : '';
  byId('usage').hidden = !guest?.reachable;
  if (wanted === followed) return;
  followed = wanted;
  clearTimeout(retry);
  dropSocket(socket);
  render(blank, 'Asking the guest…');
  if (wanted) connect();
}
