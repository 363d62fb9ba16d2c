// This module draws a guest's untrusted output. The output can color its text and rewrite its last line, and nothing else.

import { element } from './dom.js';

/** @typedef {{text: string, style: string}} Run */

/* eslint-disable no-control-regex -- these patterns find control sequences */
const tokens = /\x1b\[([0-?]{0,64})([@-~])|\x1b(?:\(B|[78])|[\r\n]|(\x1b|[^\x1b\r\n]+)/g;
const unfinished = /\x1b(\[[0-?]{0,64}|\()?$/;
/* eslint-enable no-control-regex */
const unprintable = /(?!\t)[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** After this many changes of style, the text is plain, so that a guest cannot flood the page with elements. */
const maxRuns = 20_000;
/** Black and white become the color of ordinary text, so that they are readable in both themes. */
const colors = ['', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];

/** Takes the arguments of an indexed or an RGB color from the codes, and returns a similar basic color. @param {number[]} codes */
function takeColor(codes) {
  let channels = codes.splice(0, codes.shift() === 5 ? 1 : 3);
  if (channels.length === 1) {
    const [index] = channels;
    if (index < 16) return colors[index % 8];
    if (index > 231) return '';
    channels = [36, 6, 1].map((step) => Math.floor((index - 16) / step) % 6);
  }
  return colors[channels.reduce((bits, value, i) => (value > Math.max(...channels) / 2 ? bits + 2 ** i : bits), 0)];
}

/** @param {Run[]} runs @param {Run} run */
function addRun(runs, run) {
  const last = runs.at(-1);
  if (last?.style === run.style) last.text += run.text;
  else runs.push(run);
}

/** @param {Run} run */
const toNode = ({ text, style }) => (style ? element('span', { class: style }, text) : text);

export class LogView {
  #lastLine = element('span');
  /** The runs of the last line. @type {Run[]} */
  #runs = [];
  #drawnRuns = 0;
  /** After a carriage return, the next text replaces the line. */
  #returned = false;
  /** The start of a sequence that the next write may complete. */
  #pending = '';
  #color = '';
  #bold = false;

  /** @param {HTMLElement} box */
  constructor(box) {
    box.replaceChildren(this.#lastLine);
  }

  /** @param {string} output */
  write(output) {
    const all = this.#pending + output;
    this.#pending = unfinished.exec(all)?.[0] ?? '';
    /** @type {Run[]} */
    const finished = [];
    for (const [token, codes, command, text] of all.slice(0, all.length - this.#pending.length).matchAll(tokens)) {
      if (text) {
        this.#print(text, this.#drawnRuns + finished.length + this.#runs.length < maxRuns);
      } else if (token === '\n') {
        for (const run of this.#runs.splice(0)) addRun(finished, run);
        addRun(finished, { text: token, style: '' });
      } else if (token === '\r' || (command === 'G' && Number(codes) <= 1)) {
        this.#returned = true;
      } else if (command === 'm') {
        this.#setStyle(codes.split(';').map(Number));
      }
    }
    this.#drawnRuns += finished.length;
    this.#lastLine.before(...finished.map(toNode));
    this.#lastLine.replaceChildren(...this.#runs.map(toNode));
  }

  /** @param {string} text @param {boolean} styled */
  #print(text, styled) {
    if (this.#returned) this.#runs = [];
    this.#returned = false;
    addRun(this.#runs, {
      text: text.replace(unprintable, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`),
      style: styled ? [this.#color, this.#bold ? 'bold' : ''].join(' ').trim() : '',
    });
  }

  /** Backgrounds and concealment have no effect, because they could hide text. @param {number[]} codes */
  #setStyle(codes) {
    for (let code = codes.shift(); code !== undefined; code = codes.shift()) {
      if ([0, 1, 22].includes(code)) this.#bold = code === 1;
      if (code === 0 || code === 39) this.#color = '';
      else if (code === 38) this.#color = takeColor(codes);
      else if (code === 48 || code === 58) takeColor(codes);
      else this.#color = colors[code - 30] ?? colors[code - 90] ?? this.#color;
    }
  }
}
