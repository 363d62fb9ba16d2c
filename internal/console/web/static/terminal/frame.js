// This script runs xterm.js in a sandbox. The frame has no token and no network, only a port to the page.
'use strict';

/** @param {MessagePort} port */
function runTerminal(port) {
  /** @param {import('../js/terminal.js').FromFrame} message */
  const send = (message) => port.postMessage(message);
  const terminal = new Terminal({
    allowProposedApi: true, // The choice of a Unicode version requires it.
    scrollback: 5000,
    fontFamily: 'ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace',
    fontSize: 14,
    minimumContrastRatio: 4.5,
    theme: { background: '#0d1014', foreground: '#e4e8ee' },
  });
  const fit = new FitAddon.FitAddon();
  const container = /** @type {HTMLElement} */ (document.getElementById('screen'));
  terminal.loadAddon(fit);
  terminal.loadAddon(new Unicode11Addon.Unicode11Addon());
  terminal.unicode.activeVersion = '11';
  terminal.open(container);
  // OSC 8 creates links. This handler discards it.
  terminal.parser.registerOscHandler(8, () => true);
  terminal.attachCustomKeyEventHandler((event) => {
    const copies = event.shiftKey && event.key.toLowerCase() === 'c';
    if (!event.ctrlKey || !(copies || event.key === 'F6')) return true;
    event.preventDefault();
    if (event.type !== 'keydown') return false;
    // The sandbox has no Clipboard API. This command works only after a gesture of the user.
    if (copies) document.execCommand('copy');
    else send({ type: 'exit' });
    return false;
  });

  // A hidden frame has no size. The terminal then keeps its previous size.
  const resize = () => container.clientHeight > 0 && container.clientWidth > 0 && fit.fit();
  resize();
  new ResizeObserver(resize).observe(container);
  terminal.onResize(({ cols, rows }) => send({ type: 'resize', cols, rows }));
  terminal.onData((text) => send({ type: 'input', data: new TextEncoder().encode(text) }));
  terminal.onBinary((text) => send({ type: 'input', data: Uint8Array.from(text, (c) => c.charCodeAt(0)) }));

  /** @param {MessageEvent<import('../js/terminal.js').ToFrame>} event */
  port.onmessage = ({ data: message }) => {
    if (message.type === 'output') {
      terminal.write(new Uint8Array(message.data), () => send({ type: 'ack', bytes: message.data.byteLength }));
    } else if (message.type === 'focus') {
      terminal.focus();
    } else {
      terminal.options.screenReaderMode = message.enabled;
    }
  };
  send({ type: 'ready', cols: terminal.cols, rows: terminal.rows });
}

window.onmessage = (event) => {
  if (event.source !== window.parent || event.ports.length !== 1) return;
  window.onmessage = null;
  runTerminal(event.ports[0]);
};
