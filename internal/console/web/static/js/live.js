// This module keeps the live data, and reconnects to the server.

import { asRequestError, dropSocket, hasToken, openSocket, request } from './api.js';
import { announce } from './dom.js';

/** @import { GuestRow, Hosting, Status, Update } from './protocol.js' */

/** The server sends an update at least every 3 seconds, so a much longer silence means a dead connection. */
const silenceMilliseconds = 10_000;

export const live = {
  /** "invalid" means that the server refuses the token. @type {'opening' | 'open' | 'lost' | 'stopped' | 'invalid'} */
  link: 'opening',
  /** @type {Map<string, GuestRow>} */
  guests: new Map(),
  /** @type {Status | undefined} */
  status: undefined,
  /** @type {Hosting | undefined} */
  hosting: undefined,
};

/** Reports whether the data is current. Otherwise, the page disables actions. */
export const isLive = () => live.link === 'open' && live.status?.connection === 'live';

/** Returns the kept disks that a contract can get without the end of a guest, newest first. @param {GuestRow['key']} key */
export const keptDisksOf = (key) =>
  live.status?.keptDisks.rows?.filter(({ actions }) => actions?.some((a) => a.key === key && !a.confirm)) ?? [];

/** @param {Update} update */
function apply({ reset, guests = [], removed = [], status, hosting }) {
  // Many simultaneous changes would flood a screen reader.
  const changed = guests.filter(({ key, state }) => (live.guests.get(key)?.state ?? state) !== state);
  if (changed.length > 0) {
    announce(changed.length > 3 ? `${changed.length} guests have changed.` : changed.map((g) => `${g.name}: ${g.state}.`).join(' '));
  }
  if (reset) live.guests.clear();
  for (const key of removed) live.guests.delete(key);
  for (const guest of guests) live.guests.set(guest.key, guest);
  Object.assign(live, { link: 'open', status: status ?? live.status, hosting: hosting ?? live.hosting });
}

/** Reads updates until the connection ends. @param {() => void} render @returns {Promise<void>} */
function readUpdates(render) {
  return new Promise((resolve) => {
    const socket = openSocket('live');
    const end = () => {
      clearTimeout(timer);
      dropSocket(socket);
      resolve();
    };
    let timer = setTimeout(end, silenceMilliseconds);
    let rendering = 0;
    socket.onclose = end;
    socket.onmessage = ({ data }) => {
      clearTimeout(timer);
      timer = setTimeout(end, silenceMilliseconds);
      apply(JSON.parse(data));
      // The updates that are already waiting share one rendering.
      rendering ||= setTimeout(() => {
        rendering = 0;
        render();
      });
    };
  });
}

/** Follows the server until it refuses the token, and calls render after each change. @param {() => void} render */
export async function follow(render) {
  let refusals = 0;
  while (hasToken()) {
    // A failed WebSocket reveals no status, so a request checks the token first.
    const status = await request('session').then(() => 204, (error) => asRequestError(error).status);
    if (status === 401) break;
    refusals = status === 0 ? refusals + 1 : 0;
    if (status === 204) await readUpdates(render);
    // The loop continues after "stopped", because an SSH tunnel to the console can come back.
    live.link = refusals < 3 ? 'lost' : 'stopped';
    render();
    await new Promise((resolve) => setTimeout(resolve, refusals < 3 ? 500 : 5000));
  }
  live.link = 'invalid';
  render();
}
