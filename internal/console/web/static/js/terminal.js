// This module connects the sandboxed frames to the server. A shell stays open while the user visits other screens.

import { dropSocket, guestQuery, openSocket } from './api.js';
import { byId, element, inputById, setEnabled, setText } from './dom.js';
import { isLive, live } from './live.js';

/**
 * @import { Control, GuestRow } from './protocol.js'
 * @typedef {{type: 'output', data: ArrayBuffer} | {type: 'focus'} | {type: 'screenReader', enabled: boolean}} ToFrame
 * @typedef {{type: 'ready' | 'resize', cols: number, rows: number} | {type: 'input', data: Uint8Array<ArrayBuffer>} |
 *   {type: 'ack', bytes: number} | {type: 'exit'}} FromFrame
 */

const inputChunkBytes = 32 * 1024;
const button = byId('connect');
const screenReader = inputById('screen-reader');

/** The shells by guestQuery. @type {Map<string, Shell>} */
const shells = new Map();
/** The guest whose screen was shown last. @type {GuestRow | undefined} */
let shown;

/** @param {number} size */
const clamp = (size) => Math.min(Math.max(Math.trunc(size) || 1, 1), 1000);

/** A Shell is one login with its own frame, so that one guest's output never affects another guest's terminal. */
class Shell {
  status = 'Connecting…';
  ended = false;
  #channel = new MessageChannel();
  /** @type {WebSocket | undefined} */
  #socket;
  /** The messages that wait for the socket to open. @type {(string | Uint8Array<ArrayBuffer>)[]} */
  #queue = [];

  /** @param {GuestRow} guest */
  constructor(guest) {
    this.guest = guest;
    this.frame = element('iframe', { sandbox: 'allow-scripts', title: `Terminal of ${guest.name}`, src: 'terminal/frame.html' });
    // The frame's origin is opaque, so it has no name other than "*". Only the first document gets the port.
    this.frame.addEventListener('load', () => this.frame.contentWindow?.postMessage(null, '*', [this.#channel.port2]), { once: true });
    this.#channel.port1.onmessage = ({ data }) => this.#receive(data);
    byId('terminals').append(this.frame);
  }

  /** @param {ToFrame} message */
  post(message) {
    this.#channel.port1.postMessage(message);
  }

  focus() {
    this.frame.focus();
    this.post({ type: 'focus' });
  }

  /** Ends the login, and leaves its output visible. @param {string} reason */
  end(reason) {
    dropSocket(this.#socket);
    this.ended = true;
    this.status = reason;
    if (document.activeElement === this.frame) button.focus();
    renderTerminal(shown);
  }

  remove() {
    dropSocket(this.#socket);
    this.#channel.port1.close();
    this.frame.remove();
    shells.delete(guestQuery(this.guest));
  }

  /** The frame parses untrusted output, so this method copies only the expected fields. @param {FromFrame} message */
  #receive(message) {
    if (message.type === 'exit') {
      if (document.activeElement === this.frame) button.focus();
    } else if (message.type === 'ready') {
      if (!this.#socket && !this.ended) this.#connect(clamp(message.cols), clamp(message.rows));
    } else if (message.type === 'resize') {
      this.#send(JSON.stringify({ type: 'resize', cols: clamp(message.cols), rows: clamp(message.rows) }));
    } else if (message.type === 'ack') {
      this.#send(JSON.stringify({ type: 'ack', bytes: Number(message.bytes) }));
    } else if (message.type === 'input' && message.data instanceof Uint8Array) {
      for (let at = 0; at < message.data.length; at += inputChunkBytes) this.#send(message.data.subarray(at, at + inputChunkBytes));
    }
  }

  /** @param {string | Uint8Array<ArrayBuffer>} data */
  #send(data) {
    if (this.#socket?.readyState === WebSocket.OPEN) this.#socket.send(data);
    else if (this.#socket?.readyState === WebSocket.CONNECTING) this.#queue.push(data);
  }

  /** @param {number} cols @param {number} rows */
  #connect(cols, rows) {
    this.post({ type: 'screenReader', enabled: screenReader.checked });
    if (document.activeElement === button) this.focus();
    const socket = this.#socket = openSocket(`terminal?${guestQuery(this.guest)}&cols=${cols}&rows=${rows}`);
    socket.onopen = () => this.#queue.splice(0).forEach((data) => socket.send(data));
    socket.onclose = () => this.end('The connection was lost.');
    socket.onmessage = ({ data }) => {
      if (typeof data !== 'string') return this.post({ type: 'output', data });
      /** @type {Control} */
      const control = JSON.parse(data);
      if (control.type === 'end') return this.end(control.message ?? 'The shell has exited.');
      this.status = 'Connected';
      renderTerminal(shown);
    };
  }
}

/** Only a click may call this function, so that a URL never starts a shell. @param {GuestRow} guest */
export function openTerminal(guest) {
  if (!live.status?.hasTerminal) return;
  const shell = shells.get(guestQuery(guest));
  if (shell && !shell.ended) return shell.focus();
  shell?.remove();
  shells.set(guestQuery(guest), new Shell(guest));
  renderTerminal(guest);
  button.focus();
}

/** Focuses the terminal of the shown guest, if that terminal is connected. */
export function focusTerminal() {
  const shell = shown && shells.get(guestQuery(shown));
  if (shell && !shell.ended) shell.focus();
}

/** @param {GuestRow | undefined} guest */
export function renderTerminal(guest) {
  shown = guest;
  if (!guest) return;
  const shell = shells.get(guestQuery(guest));
  const open = shell !== undefined && !shell.ended;
  for (const other of shells.values()) {
    other.frame.hidden = other !== shell;
    if (other !== shell && other.ended) other.remove();
  }
  byId('no-terminal').hidden = live.status?.hasTerminal ?? true;
  byId('terminal-controls').hidden = !live.status?.hasTerminal;
  setText(byId('terminal-status'), shell?.status ?? (guest.reachable ? 'Not connected' : 'The guest is not reachable.'));
  byId('ssh-command').hidden = open;
  setText(button, open ? 'Disconnect' : 'Connect');
  setEnabled(button, open || (isLive() && guest.reachable));
  button.className = open ? '' : 'primary';
  button.onclick = () => (open ? shell.end('Disconnected') : openTerminal(guest));
}

screenReader.checked = localStorage.getItem('screen-reader') === 'true';
screenReader.onchange = () => {
  localStorage.setItem('screen-reader', String(screenReader.checked));
  for (const shell of shells.values()) shell.post({ type: 'screenReader', enabled: screenReader.checked });
};

/** The terminal still fills the window if the browser refuses or leaves its own full screen, as it does on Escape. @param {boolean} full */
function setFullScreen(full) {
  document.body.classList.toggle('full', full);
  setText(byId('full-screen'), full ? 'Exit full screen' : 'Full screen');
  if (full && document.fullscreenEnabled) document.documentElement.requestFullscreen().catch(() => {});
  else if (document.fullscreenElement) document.exitFullscreen();
}

byId('full-screen').onclick = () => {
  setFullScreen(!document.body.classList.contains('full'));
  focusTerminal();
};
window.addEventListener('hashchange', () => setFullScreen(false));

// Leaving the page ends its shells and their commands, so the browser asks first.
window.addEventListener('beforeunload', (event) => {
  if ([...shells.values()].some((shell) => !shell.ended)) event.preventDefault();
});
