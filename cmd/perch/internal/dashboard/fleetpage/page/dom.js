// What every part of the page is made with. Text goes in as text: nothing that is read from the cluster is ever parsed as markup.

export function el(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [key, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || value === false) continue;
    if (key === 'class') element.className = value;
    else if (key.startsWith('on')) element.addEventListener(key.slice(2), value);
    else element.setAttribute(key, value === true ? '' : value);
  }
  element.append(...children.flat(3).filter((child) => child !== undefined && child !== null && child !== false && child !== ''));
  return element;
}

export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

// setIfChanged replaces what an element shows if it would show something else, so that a selection and a screen reader are left alone.
const shown = new WeakMap();
export function setIfChanged(element, key, make) {
  if (shown.get(element) === key) return;
  shown.set(element, key);
  element.replaceChildren(...[make()].flat());
}

export const short = (commit) => (commit ? commit.slice(0, 12) : '');

export const commit = (hash) => (hash ? el('code', { title: hash }, short(hash)) : el('span', { class: 'faint' }, 'none'));

// The clock is that of the machine that reads the cluster.
let ahead = 0;
export const setNow = (time) => { ahead = Date.parse(time) - Date.now(); };
export const now = () => Date.now() + ahead;

export const isTime = (text) => Boolean(text) && !text.startsWith('0001-') && !Number.isNaN(Date.parse(text));

const pad = (n) => String(n).padStart(2, '0');

export function clock(time) {
  const at = new Date(time), today = new Date(now());
  const text = `${pad(at.getHours())}:${pad(at.getMinutes())}:${pad(at.getSeconds())}`;
  if (at.toDateString() === today.toDateString()) return text;
  return `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())} ${text}`;
}

export function when(text) {
  if (!isTime(text)) return el('span', { class: 'faint' }, 'unknown');
  return el('time', { datetime: text, title: new Date(text).toString() }, clock(text));
}

// seconds as people say them.
export function span(seconds) {
  if (seconds < 0) seconds = 0;
  if (seconds < 10) return `${Number(seconds.toFixed(1))} s`;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 90) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  return `${Math.floor(hours / 24)} days`;
}

export const since = (text) => span((now() - Date.parse(text)) / 1000);

// duration reads what Go prints, such as 1h5m0s, in seconds.
export function duration(text) {
  const units = { h: 3600, m: 60, s: 1, ms: 0.001 };
  let seconds = 0;
  for (const [, amount, unit] of (text || '').matchAll(/([\d.]+)(h|ms|m|s)/g)) seconds += Number(amount) * units[unit];
  return seconds;
}
