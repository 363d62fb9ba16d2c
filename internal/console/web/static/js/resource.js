// This module fetches data that is not part of the live updates.

import { asRequestError, request } from './api.js';

/** A Resource has at most one request in flight, and discards the answers for an earlier path. @template T */
export class Resource {
  /** @type {T | undefined} */
  value;
  error = '';
  loading = false;
  #path = '';
  #version = '';
  #outdated = false;

  /** Loads the path unless the Resource has this version of it. @param {string} path @param {string} version */
  require(path, version) {
    if (path === this.#path && version === this.#version) return;
    if (path !== this.#path) Object.assign(this, { value: undefined, error: '' });
    this.#path = path;
    this.#version = version;
    this.reload();
  }

  /** The document receives the event "loaded" after each answer. */
  async reload() {
    this.#outdated = true;
    if (this.loading) return;
    this.loading = true;
    while (this.#outdated) {
      const path = this.#path;
      this.#outdated = false;
      const answer = await request(path).then((value) => ({ value, error: '' }), (error) => ({ error: asRequestError(error).message }));
      if (path === this.#path) Object.assign(this, answer);
      this.loading = this.#outdated;
      document.dispatchEvent(new Event('loaded'));
    }
  }
}
