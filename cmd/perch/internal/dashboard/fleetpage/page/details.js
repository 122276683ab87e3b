// This module renders the side panel with the state, wait reason and history of one node.

import { el, update, renderCommit, renderMessage, renderRows, renderTime, formatAgeSuffix, formatDuration, isTime } from './dom.js';
import { classifyNode, describeAction, describeIdleness, describeKubernetes, describeWait, getDisplayName, getKind } from './model.js';
import { renderControlPlane } from './controlplane.js';

// showNode renders the panel. match is the result of findNode, and is undefined if the node does not exist.
export function showNode(panel, match, name, onClose) {
  if (match) update(panel, renderDetails(match.group, match.node, onClose));
  else update(panel, renderHeading(name, onClose), el('p', { class: 'faint' }, 'No node with this name has registered for rollout slots.'));
}

function renderHeading(name, onClose) {
  return el('div', { class: 'node-head' }, el('h2', { id: 'node-title', tabindex: '-1' }, name),
    el('button', { type: 'button', class: 'close', 'aria-label': 'Close', title: 'Close (Esc)', onclick: onClose }, '✕'));
}

function renderDetails(group, node, onClose) {
  const kind = getKind(classifyNode(node));
  const swatch = el('span', { class: 'swatch', 'data-kind': kind.kind, 'aria-hidden': 'true' }, kind.mark);
  const parts = [renderHeading(node.name, onClose), el('p', { class: 'node-state' }, swatch, `${kind.label} `, el('span', { class: 'faint' }, kind.hint))];
  const addMessage = (key, text) => parts.push(el('p', { class: 'message', 'data-key': key }, renderMessage(text)));
  if (node.why) addMessage('why', node.why);
  if (node.message && !(node.why || '').includes(node.message)) addMessage('message', node.message);
  for (const pod of node.failing || []) addMessage(pod.pod, `Pod ${pod.pod} is failing: ${pod.reason}`);
  for (const advice of node.advice || []) parts.push(el('p', { class: 'advice' }, renderMessage(advice)));
  parts.push(renderFields(group, node));
  if (node.controlPlane) parts.push(el('h3', { 'data-key': 'control plane' }, 'Control plane'), ...renderControlPlane(node));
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
    ['Maintenance', node.turn?.maintenance && describeAction(node.turn.maintenance)],
    ['Ready', node.ready ? 'yes' : 'no'],
    ['Blocked', node.condemned && renderBlock(node)],
    ['API server', node.apiServer],
    ['Agent', node.agentVersion],
    ['Agent settings', node.settings && renderSettings(node)],
  ];
  return renderRows('fields', rows.filter(([, value]) => value));
}

// renderSettings renders the state of the agent settings from Git. It omits the reason if the panel already shows it.
function renderSettings(node) {
  const { state, commit, reason, overridden } = node.settings;
  const parts = [state, ', from commit ', renderCommit(commit)];
  if (reason && !(node.why || '').includes(reason)) parts.push(renderMessage(`: ${reason}`));
  if (overridden?.length > 0) parts.push(`; the node's own configuration overrides ${overridden.join(', ')}`);
  return parts;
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
    return el('li', { 'data-outcome': change.outcome, 'data-key': `${change.started} ${change.commit}` },
      el('p', {}, el('b', {}, getDisplayName(change.outcome) || 'unknown'), ' ', renderCommit(change.commit)),
      el('p', { class: 'faint' }, renderTime(change.started), ' – ', renderTime(change.ended), timings.map((timing) => [' · ', ...timing])),
      change.reason ? el('p', { class: 'message' }, renderMessage(change.reason)) : '');
  }));
}
