// This module renders the side panel with the state, wait reason and history of one node.

import { el, renderIfChanged, renderCommit, renderMessage, renderTime, formatAgeSuffix, formatDuration, isTime } from './dom.js';
import { classifyNode, describeIdleness, describeKubernetes, describeWait, getDisplayName, getKind } from './model.js';
import { renderControlPlane } from './controlplane.js';

// showNode renders the panel. match is the result of findNode, and is undefined if the node does not exist.
export function showNode(panel, match, name, onClose) {
  if (!match) {
    renderIfChanged(panel, `none ${name}`, () => [renderHeading(name, onClose), el('p', { class: 'faint' }, 'No node with this name has registered for rollout slots.')]);
    return;
  }
  const { group, node } = match;
  const ages = [node.since, node.runningSince, node.turn?.since, node.backups?.backup, node.backups?.drill].map(formatAgeSuffix);
  renderIfChanged(panel, JSON.stringify([node, group.name, ages]), () => renderDetails(group, node, onClose));
}

function renderHeading(name, onClose) {
  return el('div', { class: 'node-head' }, el('h2', { id: 'node-title', tabindex: '-1' }, name),
    el('button', { type: 'button', class: 'close', 'aria-label': 'Close', title: 'Close (Esc)', onclick: onClose }, '✕'));
}

function renderDetails(group, node, onClose) {
  const kind = getKind(classifyNode(node));
  const swatch = el('span', { class: 'swatch', 'data-kind': kind.kind, 'aria-hidden': 'true' }, kind.mark);
  const parts = [renderHeading(node.name, onClose), el('p', { class: 'node-state' }, swatch, `${kind.label} `, el('span', { class: 'faint' }, kind.hint))];
  if (node.why) parts.push(el('p', { class: 'message' }, renderMessage(node.why)));
  if (node.message && !(node.why || '').includes(node.message)) parts.push(el('p', { class: 'message' }, renderMessage(node.message)));
  for (const pod of node.failing || []) parts.push(el('p', { class: 'message' }, renderMessage(`Pod ${pod.pod} is failing: ${pod.reason}`)));
  parts.push(renderFields(group, node));
  if (node.controlPlane) parts.push(el('h3', {}, 'Control plane'), ...renderControlPlane(node));
  parts.push(el('h3', {}, 'History'), renderHistory(node.history));
  return parts;
}

function renderFields(group, node) {
  const rows = [
    ['Group', group.name],
    ['Running', [renderCommit(node.running), formatAgeSuffix(node.runningSince)]],
    ['Target', renderCommit(node.wanted)],
    ['Kubernetes', describeKubernetes(node.kubernetes)],
    ['Outcome', node.outcome && [getDisplayName(node.outcome), formatAgeSuffix(node.since)]],
    ['Waiting for', describeWait(node)],
    ['Not following', describeIdleness(node)],
    ['Rollout slot', node.turn && renderSlot(node.turn)],
    ['Ready', node.ready ? 'yes' : 'no'],
    ['Blocked', node.condemned && renderBlock(node)],
    ['API server', node.apiServer],
    ['Agent', node.agentVersion],
  ];
  return el('dl', {}, rows.filter(([, value]) => value).map(([label, value]) => [el('dt', {}, label), el('dd', {}, value)]));
}

function renderSlot(slot) {
  const parts = [slot.slot, formatAgeSuffix(slot.since)];
  if (slot.commit) parts.push(', commit ', renderCommit(slot.commit));
  return parts;
}

// renderBlock renders the commit that a node has blocked. It omits the reason if the panel already shows it.
function renderBlock(node) {
  const block = node.condemned;
  const parts = [renderCommit(block.commit), ' at ', renderTime(block.time)];
  const visibleMessages = `${node.why || ''} ${node.message || ''}`;
  if (block.reason && !visibleMessages.includes(block.reason)) parts.push(renderMessage(`: ${block.reason}`));
  return parts;
}

function renderHistory(changes) {
  if (!changes || changes.length === 0) return el('p', { class: 'faint' }, 'No changes recorded yet.');
  return el('ol', { class: 'history' }, changes.toReversed().map((change) => {
    const timings = [];
    if (isTime(change.started) && isTime(change.ended)) timings.push(['took ', formatDuration((Date.parse(change.ended) - Date.parse(change.started)) / 1000)]);
    if (change.away > 0) timings.push(['API server down ', el('b', {}, formatDuration(change.away))]);
    return el('li', { 'data-outcome': change.outcome },
      el('p', {}, el('b', {}, getDisplayName(change.outcome) || 'unknown'), ' ', renderCommit(change.commit)),
      el('p', { class: 'faint' }, renderTime(change.started), ' – ', renderTime(change.ended), timings.map((timing) => [' · ', ...timing])),
      change.reason ? el('p', { class: 'message' }, renderMessage(change.reason)) : '');
  }));
}
