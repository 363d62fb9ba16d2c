// This module shows the addresses of a guest, and logs in to its private routes.

import { renderActions } from './actions.js';
import { asRequestError, request } from './api.js';
import { element, find, setText, syncChildren } from './dom.js';
import { isLive } from './live.js';
import { externalLink, showNotice } from './widgets.js';

/** @import { Action, Link, Result } from './protocol.js' */

/** A browser allows a new tab only during the click, so the tab opens before its address is known. @param {Action} action */
async function openPrivateRoute({ verb, key, uid, value }) {
  const tab = window.open();
  if (tab) tab.opener = null;
  try {
    /** @type {Result} */
    const result = await request(`actions/${verb}`, { key, uid, value });
    if (tab && result.url) tab.location.replace(result.url);
    else showNotice(result);
  } catch (error) {
    tab?.close();
    showNotice({ message: asRequestError(error).message }, true);
  }
}

/** @param {HTMLElement} list @param {Link[]} [links] */
export function renderLinks(list, links, detailed = false) {
  /** @param {Link} link */
  const create = ({ text, url }) => element('li', {}, externalLink(text, url),
    ...(detailed ? [element('span', { class: 'muted grow' }), element('div', { class: 'toolbar' })] : []));
  syncChildren(list, links, ({ text, url }) => `${text} ${url}`, create, (item, { text, note, visit, actions }) => {
    if (detailed) {
      setText(find(item, 'span'), note);
      renderActions(find(item, '.toolbar'), actions, text);
    }
    const anchor = item.querySelector('a');
    if (!anchor) return;
    anchor.onclick = anchor.onauxclick = (event) => {
      // During an outage, the plain address still works if the browser has a cookie.
      if (!visit || !isLive() || event.button > 1) return;
      event.preventDefault();
      openPrivateRoute(visit);
    };
  });
}
