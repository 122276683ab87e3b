// This module renders one card for each control-plane node.

import { el, update, renderCommit, renderRows, formatAge, formatDuration, getDataTime, isTime } from './dom.js';
import { classifyNode, describeIdleness, getKind } from './model.js';

// A fleet with more control-plane nodes shows their details only in the node panel.
const maxCards = 9;
// quotaWarningPercent mirrors the agent's warning.
const quotaWarningPercent = 80;

const podStates = new Map([['Healthy', ['done', '✓', 'ready']], ['Unhealthy', ['degraded', '!', 'unhealthy']]]);

const renderSwatch = (kind, mark) => el('span', { class: 'swatch', 'data-kind': kind, 'aria-hidden': 'true' }, mark);
const renderFaint = (text) => el('span', { class: 'faint' }, text);

export function showControlPlane(section, list, report, onSelect) {
  const nodes = report.groups.flatMap((group) => group.nodes).filter((node) => node.controlPlane);
  section.hidden = nodes.length === 0 || nodes.length > maxCards;
  update(list, !section.hidden && nodes.map((node) => renderCard(node, onSelect)));
}

function renderCard(node, onSelect) {
  const { kind, mark, label } = getKind(classifyNode(node));
  const button = el('button', { type: 'button', class: 'card-name' }, node.name);
  const onclick = (event) => {
    // Dragging over text also ends with a click.
    const hasSelectedText = !getSelection().isCollapsed && event.currentTarget.contains(getSelection().anchorNode);
    if (event.target === button || !hasSelectedText) onSelect(node.name, button);
  };
  return el('li', { class: 'card', 'data-key': node.name, onclick },
    el('h3', {}, button, el('span', { class: 'card-state' }, renderSwatch(kind, mark), kind === 'idle' ? describeIdleness(node) : node.step || label)),
    el('p', { class: 'faint' }, renderCommit(node.running)),
    renderControlPlane(node));
}

// renderControlPlane renders a node's Pods, etcd member, backups and certificate.
export function renderControlPlane(node) {
  const { pods, etcd, certificate } = node.controlPlane;
  const describeBackup = (field) => node.backups && (isTime(node.backups[field]) ? `${formatAge(node.backups[field])} ago` : 'none yet');
  const rows = [
    ['etcd', etcd && renderMember(etcd)],
    ['Backup', describeBackup('backup')],
    ['Drill', describeBackup('drill')],
    ['Certificate', certificate && describeCertificate(certificate)],
  ];
  if (!pods) rows.unshift(['Pods', undefined]);
  return [
    el('ul', { class: 'pods' }, (pods ?? []).map((pod) => renderPod(pod, node))),
    renderRows('control plane', rows.map(([label, value]) => [label, value || renderFaint('unknown')])),
  ];
}

function renderPod(pod, node) {
  const isAwaited = node.step && pod.health === 'Unhealthy';
  const [kind, mark, label] = isAwaited ? ['turn', '▸', 'not ready'] : podStates.get(pod.health) ?? ['behind', '?', 'unknown'];
  return el('li', { 'data-key': pod.name }, renderSwatch(kind, mark), el('span', {}, pod.name), el('code', {}, pod.version), renderFaint(label));
}

function renderMember({ name, quotaPercent }) {
  const member = name ? `member ${name}, ` : '';
  if (!quotaPercent) return `${member}quota unknown`;
  const meter = el('meter', { max: 100, high: quotaWarningPercent, optimum: 0, value: quotaPercent, 'aria-hidden': 'true' });
  return [`${member}${quotaPercent}% of its quota`, meter];
}

function describeCertificate({ file, notAfter }) {
  const seconds = (Date.parse(notAfter) - getDataTime()) / 1000;
  const name = el('span', { title: file }, file.replace(/^.*\/(pki|kubernetes)\//, ''));
  return [name, seconds > 0 ? ` expires in ${formatDuration(seconds)}` : el('b', {}, ' has expired')];
}
