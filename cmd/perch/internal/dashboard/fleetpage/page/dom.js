// This module provides DOM and formatting helpers. Data from the cluster is always inserted as text, never parsed as markup.

const isAbsent = (value) => value === undefined || value === null || value === false;

// el creates an HTML element. Attributes whose names start with "on" are added as event listeners.
export function el(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [key, value] of Object.entries(attributes)) {
    if (isAbsent(value)) continue;
    if (key === 'class') element.className = value;
    else if (key.startsWith('on')) element.addEventListener(key.slice(2), value);
    else element.setAttribute(key, value === true ? '' : value);
  }
  element.append(...children.flat(3).filter((child) => !isAbsent(child) && child !== ''));
  return element;
}

// svg creates an SVG element.
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

const renderedKeys = new WeakMap();

// renderIfChanged replaces the children of an element only if key has changed since the last call. Skipping redundant
// updates preserves text selections and does not disturb screen readers.
export function renderIfChanged(element, key, render) {
  if (renderedKeys.get(element) === key) return;
  renderedKeys.set(element, key);
  element.replaceChildren(...[render()].flat());
}

// renderMessage renders a message of perch, in which backticks enclose commands. A backtick without a partner stays text.
export const renderMessage = (text) => text.split(/`([^`\n]+)`/).map((part, i) => (i % 2 ? el('code', {}, part) : part));

export const abbreviateCommit = (hash) => (hash ? hash.slice(0, 12) : '');

// subjects holds the subjects of the commits in the last report, by abbreviated hash.
let subjects = new Map();
export const setSubjects = (all = {}) => { subjects = new Map(Object.entries(all)); };
export const getSubject = (hash) => subjects.get(abbreviateCommit(hash));

export function renderCommit(hash) {
  if (!hash) return el('span', { class: 'faint' }, 'none');
  const subject = getSubject(hash);
  return el('span', {}, el('code', { title: hash }, abbreviateCommit(hash)), subject && [' ', el('q', {}, subject)]);
}

// The page uses the server's clock. clockOffsetMs is how far that clock is ahead of the browser's.
let clockOffsetMs = 0;
export const setServerTime = (time) => { clockOffsetMs = Date.parse(time) - Date.now(); };
export const now = () => Date.now() + clockOffsetMs;

// isTime reports whether text is a valid timestamp other than Go's zero time.
export const isTime = (text) => Boolean(text) && !text.startsWith('0001-') && !Number.isNaN(Date.parse(text));

const pad = (n) => String(n).padStart(2, '0');

// formatTime formats a time in the local time zone. It omits the date if that is today.
export function formatTime(time) {
  const date = new Date(time);
  const today = new Date(now());
  const text = `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
  if (date.toDateString() === today.toDateString()) return text;
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())} ${text}`;
}

export function renderTime(text) {
  if (!isTime(text)) return el('span', { class: 'faint' }, 'unknown');
  return el('time', { datetime: text, title: new Date(text).toString() }, formatTime(text));
}

// formatDuration formats a number of seconds in the most readable unit.
export function formatDuration(seconds) {
  if (seconds < 0) seconds = 0;
  if (seconds < 10) return `${Number(seconds.toFixed(1))} s`;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 90) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  return `${Math.floor(hours / 24)} days`;
}

export const formatAge = (text) => formatDuration((now() - Date.parse(text)) / 1000);

// formatAgeSuffix returns a suffix such as " for 5 min", or an empty string if text is not a valid time.
export const formatAgeSuffix = (text) => (isTime(text) ? ` for ${formatAge(text)}` : '');

// parseDuration converts a Go duration such as "1h5m0s" to seconds.
export function parseDuration(text) {
  const units = { h: 3600, m: 60, s: 1, ms: 0.001 };
  let seconds = 0;
  for (const [, amount, unit] of (text || '').matchAll(/([\d.]+)(h|ms|m|s)/g)) seconds += Number(amount) * units[unit];
  return seconds;
}
