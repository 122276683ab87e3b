// This module charts API server outages, both as observed by the page's server and as reported by agents during changes.

import { el, svg, update, renderMessage, abbreviateCommit, formatTime, formatDuration } from './dom.js';
import { getDisplayName } from './model.js';

const hourMs = 3600 * 1000;
const dayMs = 24 * hourMs;
const binCount = 240;
const maxListedOutages = 5;

export function showOutages(element, availability, report) {
  // The charts end at the server's last response, because nothing is known about the time since.
  const end = Date.parse(availability.time);
  const changes = listChangesWithDowntime(report, end - dayMs);
  // Use the shortest axis that covers all records, up to one day.
  const oldest = Math.min(Date.parse(availability.watching), ...changes.slice(0, 1).map((c) => Date.parse(c.ended)));
  const length = [hourMs / 6, hourMs, 3 * hourMs, 12 * hourMs, dayMs].find((ms) => oldest >= end - ms) || dayMs;
  update(element, renderObservedOutages(availability, { end, length }), renderReportedDowntime(changes, { end, length }));
}

// toPercent returns the position of a time on an axis, clamped to the range from 0 to 100.
const toPercent = (time, { end, length }) => Math.min(Math.max((time - (end - length)) / length, 0), 1) * 100;

function renderBand(from, to, axis, className, title) {
  const x = toPercent(from, axis);
  const width = Math.max(toPercent(to, axis) - x, 0);
  return svg('rect', { x: `${x}%`, width: `${width}%`, y: 0, height: '100%', class: className }, ...(title ? [svg('title', {}, title)] : []));
}

function renderChart(label, shapes, { end, length }) {
  const ticks = [1, 0.75, 0.5, 0.25, 0].map((fraction) => el('span', {}, formatTime(end - fraction * length).slice(-8, -3)));
  return [svg('svg', { class: 'strip', role: 'img', 'aria-label': label, preserveAspectRatio: 'none' }, ...shapes), el('div', { class: 'axis', 'aria-hidden': 'true' }, ticks)];
}

// renderObservedOutages charts the periods in which the page's server could not reach the cluster.
function renderObservedOutages(availability, axis) {
  const { end } = axis;
  const gaps = availability.gaps.map((g) => ({ ...g, start: Date.parse(g.from), stop: g.to ? Date.parse(g.to) : end }));
  const outages = gaps.filter((g) => !g.unseen);
  const recordsStart = Date.parse(availability.watching);
  const formatLength = (g) => formatDuration((g.stop - g.start) / 1000);
  const totalSeconds = outages.reduce((sum, g) => sum + (g.stop - g.start) / 1000, 0);
  const text = outages.length === 0 ? 'No outages.' : `${outages.length} ${outages.length === 1 ? 'outage' : 'outages'}, ${formatDuration(totalSeconds)} in total.`;
  const coverage = end - recordsStart < dayMs - 60000 ? ` Recorded since ${formatTime(recordsStart)}, when this server started.` : '';
  const shapes = [
    renderBand(end - dayMs, end, axis, 'unobserved', 'not monitored'),
    renderBand(recordsStart, end, axis, 'reachable', 'reachable'),
    ...gaps.map((g) => renderBand(g.start, g.stop, axis, g.unseen ? 'unobserved' : 'outage', `${formatTime(g.start)} – ${formatTime(g.stop)} (${formatLength(g)}): ${g.reason}`)),
  ];
  const items = outages.slice(-maxListedOutages).toReversed().map((g) => el('li', { 'data-key': g.from },
    el('b', {}, formatLength(g)), ` from ${formatTime(g.start)} ${g.to ? 'to' : 'until at least'} ${formatTime(g.stop)}`, el('span', { class: 'faint' }, renderMessage(` ${g.reason}`))));
  return el('figure', {},
    el('figcaption', {}, el('b', {}, 'Observed from this machine. '), text + coverage),
    gaps.length > 0 && renderChart(`Observed from this machine: ${text}`, shapes, axis),
    items.length > 0 && el('ol', { class: 'gap-list' }, items));
}

// listChangesWithDowntime returns the changes that caused API server downtime and ended after from, oldest first.
function listChangesWithDowntime(report, from) {
  const changes = [];
  for (const group of report.groups) {
    for (const node of group.nodes) {
      for (const change of node.history || []) {
        if (change.away > 0 && Date.parse(change.ended) > from) changes.push({ ...change, node: node.name });
      }
    }
  }
  return changes.sort((a, b) => Date.parse(a.ended) - Date.parse(b.ended));
}

// renderReportedDowntime charts the downtime that agents measured for their local API server during changes.
function renderReportedDowntime(changes, axis) {
  const bins = new Map();
  for (const change of changes) {
    const index = Math.min(Math.floor(toPercent(Date.parse(change.ended), axis) / 100 * binCount), binCount - 1);
    const bin = bins.get(index) || { count: 0, longest: change };
    bin.count++;
    if (change.away > bin.longest.away) bin.longest = change;
    bins.set(index, bin);
  }
  const longestSeconds = Math.max(1, ...changes.map((c) => c.away));
  const bars = [...bins].map(([index, { count, longest }]) => {
    const height = Math.max(Math.sqrt(longest.away / longestSeconds) * 100, 8);
    const title = `${formatTime(longest.ended)}, ${longest.node}: ${formatDuration(longest.away)}${count > 1 ? `, the longest of ${count}` : ''}`;
    return svg('rect', { x: `${index / binCount * 100}%`, width: `${100 / binCount}%`, y: `${100 - height}%`, height: `${height}%`, class: 'downtime' }, svg('title', {}, title));
  });
  const shapes = [svg('rect', { x: 0, y: 0, width: '100%', height: '100%', class: 'background' }), ...bars];
  const text = changes.length === 0 ? 'No change caused downtime.' : `${changes.length} ${changes.length === 1 ? 'change' : 'changes'}, longest downtime ${formatDuration(longestSeconds)}.`;
  const items = changes.toSorted((a, b) => b.away - a.away).slice(0, maxListedOutages).map((c) => el('li', { 'data-key': `${c.node} ${c.ended}` },
    el('b', {}, formatDuration(c.away)), ` on ${c.node}, ${formatTime(c.ended)} `, el('code', {}, abbreviateCommit(c.commit)), ` ${getDisplayName(c.outcome)}`));
  return el('figure', {},
    el('figcaption', {}, el('b', {}, 'Reported by agents during changes. '), text),
    changes.length > 0 && renderChart(`During changes: ${text}`, shapes, axis),
    items.length > 0 && el('ol', { class: 'gap-list' }, items));
}
