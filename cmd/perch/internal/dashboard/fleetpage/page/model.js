// What a report of `perch fleet status -o json` looks like on the page.

// The kinds of cell, the ones to look at first. A mark says it to who does not tell the colours apart.
export const kinds = [
  { kind: 'degraded', mark: '!', label: 'degraded', hint: 'the node is unhealthy, and its last good revision does not change that' },
  { kind: 'condemned', mark: '✕', label: 'rolled back', hint: 'the commit did not run on it' },
  { kind: 'refused', mark: '?', label: 'refused', hint: 'it cannot run what Git names now, and goes on with what it ran before' },
  { kind: 'gone', mark: '⊘', label: 'not ready', hint: 'its Node is not Ready: it counts as one that changes' },
  { kind: 'turn', mark: '▸', label: 'changing', hint: 'it holds a rollout slot' },
  { kind: 'waits', mark: '‥', label: 'waiting', hint: 'it wants the commit, and waits for something' },
  { kind: 'behind', mark: '', label: 'not looked yet', hint: 'its agent has not looked at the commit yet' },
  { kind: 'done', mark: '✓', label: 'up to date', hint: 'it runs the commit' },
];
const byKind = new Map(kinds.map((k) => [k.kind, k]));
export const kindOf = (name) => byKind.get(name) || byKind.get('waits');

export function cellKind(node) {
  if (!node.ready && node.state !== 'degraded' && node.state !== 'turn') return 'gone';
  return byKind.has(node.state) ? node.state : 'waits';
}

// sentence is a cell in words: its tooltip, and what a screen reader says.
export function sentence(node) {
  const parts = [node.name, kindOf(cellKind(node)).label];
  if (!node.ready && node.state === 'turn') parts.push('not ready');
  parts.push(node.running ? `runs ${node.running.slice(0, 12)}` : 'runs nothing of perch yet');
  return parts.join(', ');
}

export function counted(groups) {
  const counts = new Map(kinds.map((k) => [k.kind, 0]));
  for (const group of groups) for (const node of group.nodes) counts.set(cellKind(node), counts.get(cellKind(node)) + 1);
  return counts;
}

export function find(report, name) {
  for (const group of report.groups) {
    const node = group.nodes.find((n) => n.name === name);
    if (node) return { group, node };
  }
  return undefined;
}

// stage is where the rollout is in a group.
export function stage(group, report) {
  if (report.paused || group.paused || group.pause) return 'paused';
  if (group.soakedAt) return 'soaks';
  if (group.done) return 'done';
  if (group.nodes.some((n) => ['degraded', 'condemned', 'refused'].includes(n.state))) return 'stopped';
  if (group.running > 0 || group.nodes.some((n) => n.turn)) return 'rolls';
  return 'ahead';
}
