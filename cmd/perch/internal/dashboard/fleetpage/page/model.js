// This module maps the output of `perch fleet status -o json` to the states and labels that the page shows.

import { abbreviateCommit, formatTime, isTime } from './dom.js';

// kinds lists the kinds of node cell, most urgent first. The marks make them distinguishable without color.
export const kinds = [
  { kind: 'degraded', mark: '!', label: 'degraded', hint: 'has a failing Pod, or has not recovered from a failed change' },
  { kind: 'condemned', mark: '✕', label: 'rolled back', hint: 'the commit failed on this node' },
  { kind: 'refused', mark: '=', label: 'refused', hint: 'cannot apply the latest commit, and keeps running its previous revision' },
  { kind: 'gone', mark: '⊘', label: 'not ready', hint: 'the Node is not Ready and counts as unavailable' },
  { kind: 'idle', mark: '‖', label: 'not following Git', hint: 'is held, cannot fetch, or has a stopped agent' },
  { kind: 'maintenance', mark: '⚙\uFE0E', label: 'in maintenance', hint: 'an operator has taken the node out, and it holds a rollout slot' },
  { kind: 'turn', mark: '▸', label: 'changing', hint: 'holds a rollout slot' },
  { kind: 'waits', mark: '‥', label: 'waiting', hint: 'has fetched the commit and is waiting to apply it' },
  { kind: 'behind', mark: '', label: 'not fetched', hint: 'has not fetched the commit yet' },
  { kind: 'done', mark: '✓', label: 'up to date', hint: 'runs the commit' },
];
const kindsByName = new Map(kinds.map((k) => [k.kind, k]));
export const getKind = (name) => kindsByName.get(name) || kindsByName.get('waits');

// displayNames maps released identifiers to the names that the page shows instead. It mirrors cli.DisplayName.
const displayNames = new Map([['TurningBack', 'RollingBack'], ['Healed', 'Repaired'], ['turn', 'slot']]);
export const getDisplayName = (identifier) => displayNames.get(identifier) ?? identifier;

// classifyNode returns the name of the kind of cell that represents a node.
export function classifyNode(node) {
  const outranksReadiness = node.state === 'degraded' || node.state === 'turn';
  if (!node.ready && !outranksReadiness) return 'gone';
  if (node.state === 'turn' && node.turn.maintenance) return 'maintenance';
  // A refused commit leaves a node as it was, so that kind must not hide a failing Pod.
  if (node.state === 'refused' && node.failing?.length > 0) return 'degraded';
  if (['done', 'waits', 'behind'].includes(node.state) && describeIdleness(node)) return 'idle';
  return kindsByName.has(node.state) ? node.state : 'waits';
}

// describeIdleness returns the reason why a node gets no new commit, or '' if there is none.
export function describeIdleness(node) {
  if (node.agentStopped) return 'agent stopped';
  if (node.fetchFailingSince) return 'cannot fetch';
  return node.held ? 'held' : '';
}

// describeWait mirrors the WAITING column of `perch fleet status`.
export const describeWait = (node) => (node.fetchFailingSince && node.waits === 'fix' ? 'git' : getDisplayName(node.waits));

// describeNode returns the text for a cell's tooltip and accessible label.
export function describeNode(node) {
  const parts = [node.name, getKind(classifyNode(node)).label];
  if (!node.ready && node.state === 'turn') parts.push('not ready');
  parts.push(node.running ? `running ${abbreviateCommit(node.running)}` : 'no confirmed revision yet');
  return parts.join(', ');
}

// describeKubernetes returns the version of an API server and whether its upgrade is reversible, or '' if it is unknown.
export function describeKubernetes(kubernetes) {
  if (!kubernetes) return '';
  const { version, emulatedVersion, upgrade } = kubernetes;
  return emulatedVersion ? `${version} emulating ${emulatedVersion} (${upgrade})` : version;
}

// describeAction returns which operator has acted, when and why.
export function describeAction(mark) {
  const time = isTime(mark.time) ? ` at ${formatTime(mark.time)}` : '';
  return `by ${mark.by || 'an unknown user'}${time}${mark.reason ? `: ${mark.reason}` : ''}`;
}

export const describePause = (mark) => `paused ${describeAction(mark)}`;

// countUpToDate returns the only count of progress on the page. It is lower than the report's count of nodes that run the
// target commit if some of them refuse a newer commit, or have another problem.
export const countUpToDate = (groups) => countNodesByKind(groups).get('done');

export function countNodesByKind(groups) {
  const counts = new Map(kinds.map((k) => [k.kind, 0]));
  for (const node of groups.flatMap((group) => group.nodes)) {
    const kind = classifyNode(node);
    counts.set(kind, counts.get(kind) + 1);
  }
  return counts;
}

export function findNode(report, name) {
  for (const group of report.groups) {
    const node = group.nodes.find((n) => n.name === name);
    if (node) return { group, node };
  }
  return undefined;
}

// getStage returns the stage that the rollout has reached in a group.
export function getStage(group, report) {
  if (report.paused || group.paused || group.pause) return 'paused';
  if (group.soakedAt) return 'soaking';
  if (group.done) return group.nodes.every((n) => classifyNode(n) === 'done') ? 'done' : 'impaired';
  if (group.nodes.some((n) => ['degraded', 'condemned', 'refused'].includes(n.state))) return 'stopped';
  const slots = group.nodes.filter((n) => n.turn);
  if (slots.length > 0 && slots.every((n) => n.turn.maintenance)) return 'maintenance';
  if (group.running > 0 || slots.length > 0) return 'progressing';
  return 'pending';
}
