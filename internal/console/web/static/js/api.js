// This module sends requests to the console's server. The token is in localStorage, because a cookie would reach every loopback port.

/** @import { Failure, GuestRow, Session } from './protocol.js' */

const tokenKey = 'infra-console-token';

/** A RequestError is a failed request. Its status is 0 if the server did not answer. */
export class RequestError extends Error {
  /** @param {number} status @param {Failure} failure */
  constructor(status, failure) {
    super(failure.message);
    this.status = status;
    this.fields = failure.fields ?? {};
  }
}

/** @param {unknown} error */
export const asRequestError = (error) => (error instanceof RequestError ? error : new RequestError(0, { message: String(error) }));

/** Returns the JSON, or throws a RequestError. A body makes the request a POST. @param {string} path @param {object} [body] */
export async function request(path, body) {
  const response = await fetch(`/api/${path}`, {
    method: body ? 'POST' : 'GET',
    headers: { 'Authorization': `Bearer ${localStorage.getItem(tokenKey)}`, 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  }).catch(() => {
    throw new RequestError(0, { message: `The console did not answer.${body ? ' The change may have succeeded.' : ''}` });
  });
  if (response.ok) return response.status === 204 ? undefined : response.json();
  throw new RequestError(response.status, await response.json().catch(() => ({ message: `The request failed: HTTP ${response.status}.` })));
}

/** Exchanges a code for a token. If the exchange fails, an earlier token may still be valid. @param {string} code */
export async function login(code) {
  /** @type {Session | undefined} */
  const session = await request('login', { code }).catch(() => undefined);
  if (session) localStorage.setItem(tokenKey, session.token);
}

export const hasToken = () => localStorage.getItem(tokenKey) !== null;

/** @param {string} path */
export function openSocket(path) {
  const socket = new WebSocket(`ws://${location.host}/api/${path}`, ['infra-console', `token.${localStorage.getItem(tokenKey)}`]);
  socket.binaryType = 'arraybuffer';
  return socket;
}

/** Closes a socket without running its handlers. @param {WebSocket | undefined} socket */
export function dropSocket(socket) {
  if (!socket) return;
  socket.onopen = socket.onmessage = socket.onclose = null;
  socket.close();
}

/** Returns the query that selects a guest. A recreated guest has another query. @param {GuestRow} guest */
export const guestQuery = ({ key, uid }) => String(new URLSearchParams({ key, uid }));
