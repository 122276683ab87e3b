// This module renders the verdict with which the page starts, and the name of the cluster.

import { el, update, renderMessage } from './dom.js';

const titles = new Map([['Well', 'Well'], ['Changing', 'Changing'], ['NeedsAttention', 'Needs attention']]);
const marks = new Map([['Well', '✓'], ['Changing', '▸'], ['NeedsAttention', '!']]);

export const getVerdictTitle = (verdict) => titles.get(verdict.state) ?? 'Unknown';

// staleVerdict replaces the last known one while the data is stale, because that one may be wrong by now.
export const staleVerdict = { state: 'Unknown', reason: 'the page has no current data, so everything below may be outdated' };

export function showVerdict(section, verdict) {
  const place = verdict.node && !verdict.remoteCommand ? ` on ${verdict.node}` : '';
  section.dataset.state = verdict.state;
  update(section,
    el('span', { class: 'verdict-mark', 'aria-hidden': 'true' }, marks.get(verdict.state) ?? '?'),
    el('div', {}, el('h2', {}, getVerdictTitle(verdict)), el('p', { class: 'reason' }, renderMessage(verdict.reason)),
      verdict.command && el('p', { class: 'next' }, 'Next, run ', el('code', {}, verdict.remoteCommand ?? verdict.command), place),
      verdict.remedy && el('p', { class: 'advice' }, renderMessage(verdict.remedy))));
}

// nameCluster returns a short name for the title of the tab, or '' if none is known.
export function nameCluster(cluster = {}) {
  const paths = (cluster.paths ?? []).filter((dir) => dir !== '.');
  return [...paths, cluster.context || cluster.server].filter(Boolean).join(' · ');
}

export function showCluster(element, cluster = {}) {
  const path = cluster.paths?.map((dir) => (dir === '.' ? 'repository root' : dir)).join(' and ') || 'unknown path';
  const text = [cluster.context || cluster.server, path].filter(Boolean).join(' · ');
  update(element, text);
}
