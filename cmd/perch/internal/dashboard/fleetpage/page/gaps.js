// When there was no API server: as this page's server saw it, and as the agents noted it at their changes.

import { el, svg, setIfChanged, clock, span, now } from './dom.js';

const hour = 3600 * 1000, day = 24 * hour, bins = 240;

export function showGaps(element, answers, report) {
  const end = now(), changes = changesOf(report, end - day);
  const key = JSON.stringify([answers.gaps, answers.watching, changes.length, changes.at(-1)?.ended, Math.floor(end / 30000)]);
  setIfChanged(element, key, () => {
    const oldest = Math.min(Date.parse(answers.watching), ...changes.slice(0, 1).map((c) => Date.parse(c.ended)));
    const length = [hour / 6, hour, 3 * hour, 12 * hour, day].find((s) => oldest >= end - s) || day;
    return [seen(answers, { end, length }), noted(changes, { end, length })];
  });
}

// percent is where a time is on the axis, which is no longer than what is known of it, and a day at most.
const percent = (time, { end, length }) => Math.min(Math.max((time - (end - length)) / length, 0), 1) * 100;

function band(from, to, axis, className, title) {
  const x = percent(from, axis), width = Math.max(percent(to, axis) - x, 0);
  return svg('rect', { x: `${x}%`, width: `${width}%`, y: 0, height: '100%', class: className }, ...(title ? [svg('title', {}, title)] : []));
}

function chart(label, shapes, { end, length }) {
  const marks = el('div', { class: 'axis', 'aria-hidden': 'true' }, [1, 0.75, 0.5, 0.25, 0].map((part) => el('span', {}, part ? clock(end - part * length).slice(-8, -3) : 'now')));
  return [svg('svg', { class: 'strip', role: 'img', 'aria-label': label, preserveAspectRatio: 'none' }, ...shapes), marks];
}

function seen(answers, axis) {
  const { end } = axis;
  const gaps = answers.gaps.map((g) => ({ ...g, start: Date.parse(g.from), stop: g.to ? Date.parse(g.to) : end }));
  const away = gaps.filter((g) => !g.unseen), watching = Date.parse(answers.watching);
  const long = (g) => span((g.stop - g.start) / 1000);
  const total = away.reduce((sum, g) => sum + (g.stop - g.start) / 1000, 0);
  const text = away.length === 0 ? 'It has answered each time.' : `${away.length} ${away.length === 1 ? 'gap' : 'gaps'}, ${span(total)} together.`;
  const known = end - watching < day - 60000 ? ` Known since ${clock(watching)}, when this page's server began.` : '';
  const shapes = [band(end - day, end, axis, 'unseen', 'nobody looked'), band(watching, end, axis, 'answered', 'it answered'),
    ...gaps.map((g) => band(g.start, g.stop, axis, g.unseen ? 'unseen' : 'away', `${clock(g.start)} – ${g.to ? clock(g.stop) : 'now'} (${long(g)}): ${g.reason}`))];
  return el('figure', {}, el('figcaption', {}, el('b', {}, 'Asked from here. '), text + known), chart(`Asked from here: ${text}`, shapes, axis),
    away.length > 0 && el('ol', { class: 'gap-list' }, away.slice(-5).toReversed().map((g) => el('li', {},
      el('b', {}, long(g)), ` from ${clock(g.start)} ${g.to ? `to ${clock(g.stop)}` : 'until now'}`, el('span', { class: 'faint' }, ` ${g.reason}`)))));
}

function changesOf(report, from) {
  const found = [];
  for (const group of report.groups) {
    for (const node of group.nodes) {
      for (const change of node.history || []) {
        if (change.away > 0 && Date.parse(change.ended) > from) found.push({ ...change, node: node.name });
      }
    }
  }
  return found.sort((a, b) => Date.parse(a.ended) - Date.parse(b.ended));
}

function noted(changes, axis) {
  const tops = new Map();
  for (const change of changes) {
    const bin = Math.min(Math.floor(percent(Date.parse(change.ended), axis) / 100 * bins), bins - 1);
    const top = tops.get(bin) || { count: 0, worst: change };
    top.count++;
    if (change.away > top.worst.away) top.worst = change;
    tops.set(bin, top);
  }
  const worst = Math.max(1, ...changes.map((c) => c.away));
  const shapes = [svg('rect', { x: 0, y: 0, width: '100%', height: '100%', class: 'ground' }), ...[...tops].map(([bin, top]) => {
    const height = Math.max(Math.sqrt(top.worst.away / worst) * 100, 8);
    const title = `${clock(top.worst.ended)}, ${top.worst.node}: ${span(top.worst.away)}${top.count > 1 ? `, the longest of ${top.count}` : ''}`;
    return svg('rect', { x: `${bin / bins * 100}%`, width: `${100 / bins}%`, y: `${100 - height}%`, height: `${height}%`, class: 'during' }, svg('title', {}, title));
  })];
  const text = changes.length === 0 ? 'No change of these 24 hours did without it.' : `${changes.length} ${changes.length === 1 ? 'change' : 'changes'}, the longest ${span(worst)}.`;
  const list = changes.toSorted((a, b) => b.away - a.away).slice(0, 5);
  return el('figure', {}, el('figcaption', {}, el('b', {}, 'Noted by the agents while they changed their own. '), text), chart(`During changes: ${text}`, shapes, axis),
    list.length > 0 && el('ol', { class: 'gap-list' }, list.map((c) => el('li', {}, el('b', {}, span(c.away)), ` on ${c.node}, ${clock(c.ended)} `, el('code', {}, (c.commit || '').slice(0, 12)), ` ${c.outcome}`))));
}
