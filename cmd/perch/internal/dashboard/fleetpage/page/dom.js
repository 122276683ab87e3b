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

// update makes the children of an element equal to the given ones. It modifies the existing nodes instead of replacing
// them, which preserves the focus, scroll positions and selected text, and does not disturb screen readers. Siblings of
// the same tag and class need a data-key if one can appear before another. A node keeps its first event listeners.
export const update = (element, ...children) => patchChildren(element, el('div', {}, ...children));

const identify = (node) => `${node.nodeName} ${node.getAttribute?.('class')} ${node.dataset?.key}`;

function patchChildren(parent, model) {
  const unused = Map.groupBy(parent.childNodes, identify);
  setChildren(parent, [...model.childNodes].map((wanted) => {
    const existing = unused.get(identify(wanted))?.shift();
    if (existing) patchNode(existing, wanted);
    return existing ?? wanted;
  }));
}

// setChildren is like replaceChildren, but does not detach a node that keeps its order, because it would lose the focus.
export function setChildren(parent, nodes) {
  const kept = new Set(nodes);
  for (const child of [...parent.childNodes]) {
    if (!kept.has(child)) child.remove();
  }
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function patchNode(node, model) {
  if (node.isEqualNode(model)) return;
  if (node.nodeType === Node.TEXT_NODE) {
    patchText(node, model.data);
    return;
  }
  for (const name of node.getAttributeNames()) {
    // Only the user opens and closes a list.
    if (name !== 'open' && !model.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of model.attributes) {
    if (node.getAttribute(name) === value) continue;
    // The content security policy forbids setting the style as an attribute.
    if (name === 'style') node.style.cssText = value;
    else node.setAttribute(name, value);
  }
  patchChildren(node, model);
}

// patchText replaces only the words that differ, so that a selection of the other words survives.
function patchText(node, text) {
  const before = node.data.split(/(\s+)/);
  const after = text.split(/(\s+)/);
  let offset = 0;
  while (before.length > 0 && after.length > 0 && before.at(-1) === after.at(-1)) {
    before.pop();
    after.pop();
  }
  // A text can contain several ages, so the words between them are compared too.
  while (before.length > 1 && after.length > 1) {
    const old = before.shift();
    const word = after.shift();
    if (old !== word) node.replaceData(offset, old.length, word);
    offset += word.length;
  }
  node.replaceData(offset, before.join('').length, after.join(''));
}

// renderMessage renders a message of perch, in which backticks enclose commands. A backtick without a partner stays text.
export const renderMessage = (text) => text.split(/`([^`\n]+)`/).map((part, i) => (i % 2 ? el('code', {}, part) : part));

// renderRows renders the pairs of a label and a value as a description list.
export const renderRows = (key, rows) => el('dl', { 'data-key': key },
  rows.map(([label, value]) => [el('dt', { 'data-key': label }, label), el('dd', { 'data-key': label }, value)]));

// omitAges returns a message of perch without durations such as "3m5s", for use as a key.
export const omitAges = (text) => text.replace(/\b(\d+[smhdy])+\b/g, '');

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

// dataTime is when the cluster sent the last report. Ages are relative to it, so they stop when no newer report arrives.
let dataTime;
export const setDataTime = (time) => { dataTime = Date.parse(time); };
export const getDataTime = () => dataTime;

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

export const formatAge = (text) => formatDuration((dataTime - Date.parse(text)) / 1000);

// formatAgeSuffix returns a suffix such as " for 5 min", or an empty string if text is not a valid time.
export const formatAgeSuffix = (text) => (isTime(text) ? ` for ${formatAge(text)}` : '');

// parseDuration converts a Go duration such as "1h5m0s" to seconds.
export function parseDuration(text) {
  const units = { h: 3600, m: 60, s: 1, ms: 0.001 };
  let seconds = 0;
  for (const [, amount, unit] of (text || '').matchAll(/([\d.]+)(h|ms|m|s)/g)) seconds += Number(amount) * units[unit];
  return seconds;
}
