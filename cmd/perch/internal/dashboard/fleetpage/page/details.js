// One node: where it stands, what it waits for, and what became of its last changes.

import { el, setIfChanged, commit, when, since, span, isTime } from './dom.js';
import { cellKind, kindOf } from './model.js';

export function showNode(panel, found, name, close) {
  if (!found) {
    setIfChanged(panel, `none ${name}`, () => [heading(name, close), el('p', { class: 'faint' }, 'The cluster has no node of this name that asks for rollout slots.')]);
    return;
  }
  const { group, node } = found;
  const ages = [node.since, node.runningSince, node.turn?.since].map((t) => (isTime(t) ? since(t) : ''));
  setIfChanged(panel, JSON.stringify([node, group.name, ages]), () => details(group, node, close));
}

function heading(name, close) {
  return el('div', { class: 'node-head' }, el('h2', { id: 'node-title', tabindex: '-1' }, name),
    el('button', { type: 'button', class: 'close', 'aria-label': 'Close', title: 'Close (Esc)', onclick: close }, '✕'));
}

function details(group, node, close) {
  const kind = kindOf(cellKind(node));
  const parts = [heading(node.name, close),
    el('p', { class: 'node-state' }, el('span', { class: 'swatch', 'data-kind': kind.kind, 'aria-hidden': 'true' }, kind.mark), `${kind.label} `, el('span', { class: 'faint' }, kind.hint))];
  if (node.why) parts.push(el('p', { class: 'said' }, node.why));
  if (node.message && !(node.why || '').includes(node.message)) parts.push(el('p', { class: 'said' }, node.message));
  parts.push(facts(group, node), el('h3', {}, 'History'), history(node.history));
  return parts;
}

const said = (node) => `${node.why || ''} ${node.message || ''}`;

function facts(group, node) {
  const rows = [
    ['Group', group.name],
    ['Running', [commit(node.running), isTime(node.runningSince) ? ` for ${since(node.runningSince)}` : '']],
    ['Target', commit(node.wanted)],
    ['Outcome', node.outcome ? [node.outcome, isTime(node.since) ? ` for ${since(node.since)}` : ''] : undefined],
    ['Waits', node.waits === 'turn' ? 'slot' : node.waits],
    ['Rollout slot', node.turn ? [node.turn.slot, isTime(node.turn.since) ? ` for ${since(node.turn.since)}` : '', node.turn.commit ? [', for ', commit(node.turn.commit)] : ''].flat() : undefined],
    ['Ready', node.ready ? 'yes' : 'no'],
    ['Blocked', node.condemned ? [commit(node.condemned.commit), ' at ', when(node.condemned.time), node.condemned.reason && !said(node).includes(node.condemned.reason) ? `: ${node.condemned.reason}` : ''] : undefined],
    ['API server', node.apiServer],
  ];
  return el('dl', {}, rows.filter(([, value]) => value).map(([label, value]) => [el('dt', {}, label), el('dd', {}, value)]));
}

function history(changes) {
  if (!changes || changes.length === 0) return el('p', { class: 'faint' }, 'No change is known yet.');
  return el('ol', { class: 'history' }, changes.toReversed().map((change) => {
    const facts = [];
    if (isTime(change.started) && isTime(change.ended)) facts.push(['took ', span((Date.parse(change.ended) - Date.parse(change.started)) / 1000)]);
    if (change.away > 0) facts.push(['API server away ', el('b', {}, span(change.away))]);
    return el('li', { 'data-outcome': change.outcome },
      el('p', {}, el('b', {}, change.outcome || 'unknown'), ' ', commit(change.commit)),
      el('p', { class: 'faint' }, when(change.started), ' – ', when(change.ended), facts.map((fact) => [' · ', ...fact])),
      change.reason ? el('p', { class: 'said' }, change.reason) : '');
  }));
}
