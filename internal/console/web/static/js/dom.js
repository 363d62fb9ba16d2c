// This module builds and updates elements. Strings always become text, never markup.

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} id */
export const inputById = (id) => /** @type {HTMLInputElement} */ (byId(id));

/** @param {Element} parent @param {string} selector */
export const find = (parent, selector) => /** @type {HTMLElement} */ (parent.querySelector(selector));

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag @param {Record<string, string>} attributes @param {(Node | string)[]} children
 */
export function element(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}

/** Leaves unchanged text alone, so that selections survive and live regions stay quiet. @param {Element} node */
export function setText(node, text = '') {
  if (node.textContent !== text) node.textContent = text;
}

/** Unlike `disabled`, aria-disabled lets a button keep the focus. @param {HTMLElement} button @param {boolean} enabled */
export function setEnabled(button, enabled) {
  if (button.getAttribute('aria-disabled') !== String(!enabled)) button.setAttribute('aria-disabled', String(!enabled));
}

document.addEventListener('click', (event) => {
  if (!(event.target instanceof Element) || !event.target.closest('[aria-disabled="true"]')) return;
  event.preventDefault();
  event.stopPropagation();
}, { capture: true });

/**
 * Gives parent one child for each item. A child lasts as long as its key, so it keeps the focus.
 * @template T
 * @param {Element} parent @param {T[] | undefined} items @param {(item: T, index: number) => string} keyOf
 * @param {(item: T) => HTMLElement} create @param {(node: HTMLElement, item: T) => void} update
 */
export function syncChildren(parent, items, keyOf, create, update) {
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  /** @type {Map<string, T>} */
  const wanted = new Map();
  items?.forEach((item, index) => {
    const key = keyOf(item, index);
    wanted.set(wanted.has(key) ? `${key} ${index}` : key, item);
  });
  /** @type {Map<string, HTMLElement>} */
  const existing = new Map();
  for (const node of /** @type {HTMLElement[]} */ ([...parent.children])) {
    const key = node.dataset.key;
    if (key !== undefined && wanted.has(key)) existing.set(key, node);
    else if (key !== undefined) node.remove();
  }
  let [next = null] = /** @type {Iterable<Element | null>} */ (existing.values());
  for (const [key, item] of wanted) {
    const node = existing.get(key) ?? create(item);
    if (!existing.has(key)) node.dataset.key = key;
    update(node, item);
    if (node === next) next = node.nextElementSibling;
    else parent.insertBefore(node, next);
  }
  // A moved element gets the focus back. A removed element passes the focus to its panel.
  if (focused instanceof HTMLElement && focused !== document.activeElement) {
    /** @type {HTMLElement | null} */ (focused.isConnected ? focused : parent.closest('[tabindex="-1"]'))?.focus({ preventScroll: true });
  }
}

/** Speaks a text through the polite live region. @param {string} text */
export function announce(text) {
  const region = byId('announcer');
  region.append(element('div', {}, text));
  if (region.children.length > 3) region.children[0].remove();
}
