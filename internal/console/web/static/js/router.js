// This module maps the URL's fragment to a screen.

/** @typedef {{screen: string, key: string, tab: string}} Route */

/** @returns {Route} */
export function currentRoute() {
  const [, key, tab] = /^#\/guests\/([\w./-]+)\/(overview|terminal|log|backups)$/.exec(location.hash) ?? [];
  if (key) return { screen: 'guest', key, tab };
  return { screen: /^#\/(new|offers|hosting|problems)$/.exec(location.hash)?.[1] ?? 'guests', key: '', tab: '' };
}

/** Shows another screen before it returns, which assigning to location.hash does not. @param {string} fragment */
export function navigate(fragment) {
  history.pushState(null, '', fragment);
  window.dispatchEvent(new Event('hashchange'));
}

/** Removes the single-use code from the address bar, and returns it. */
export function takeCode() {
  const code = /^#code=(.*)$/.exec(location.hash)?.[1];
  if (code !== undefined) history.replaceState(null, '', '#/guests');
  return code;
}
