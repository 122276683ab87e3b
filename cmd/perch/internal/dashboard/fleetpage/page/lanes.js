// The groups of the rollout, in its order, each node a cell. Cells stay where they are from one picture to the next: only those whose node
// changed are touched, so a thousand of them cost nothing while nothing happens.

import { el, setIfChanged, clock, duration, since, span, isTime, now } from './dom.js';
import { cellKind, counted, kindOf, kinds, sentence, stage } from './model.js';

const named = 24; // nodes; larger groups show marks alone
const lanes = new Map();

export function showLanes(list, report, selected, choose) {
  const seen = new Set();
  report.groups.forEach((group, index) => {
    seen.add(group.name);
    let lane = lanes.get(group.name);
    if (!lane) {
      lane = makeLane(group.name, choose);
      lanes.set(group.name, lane);
    }
    if (list.children[index] !== lane.item) list.insertBefore(lane.item, list.children[index] || null);
    update(lane, group, report, index, selected);
  });
  for (const [name, lane] of lanes) {
    if (seen.has(name)) continue;
    lane.item.remove();
    lanes.delete(name);
  }
}

function makeLane(name, choose) {
  const badge = el('span', { class: 'badge', 'aria-hidden': 'true' });
  const about = el('div', { class: 'about' });
  const cells = el('div', { class: 'cells', role: 'group', 'aria-label': `Nodes of group ${name}` });
  cells.addEventListener('click', (event) => {
    const cell = event.target.closest('.cell');
    if (cell) choose(cell.dataset.node, cell);
  });
  cells.addEventListener('keydown', (event) => move(event, cells));
  cells.addEventListener('focusin', (event) => tabStop(cells, event.target));
  return { item: el('li', { class: 'lane' }, badge, about, cells), badge, about, cells, byName: new Map() };
}

function update(lane, group, report, index, selected) {
  const at = stage(group, report);
  lane.item.dataset.stage = at;
  lane.badge.textContent = at === 'done' ? '✓' : at === 'paused' ? '‖' : String(index + 1);
  const left = group.soakedAt ? span((Date.parse(group.soakedAt) - now()) / 1000) : '';
  const turns = group.nodes.filter((n) => n.turn);
  const key = JSON.stringify([group.running, group.nodes.length, group.maxUnavailable, group.most, group.soak, group.paused, group.pause, at, left,
    turns.map((n) => [n.name, n.turn.since, since(n.turn.since)])]);
  setIfChanged(lane.about, key, () => about(group, report, at, left, turns));
  lane.cells.classList.toggle('named', group.nodes.length <= named);
  const seen = new Set();
  group.nodes.forEach((node, i) => {
    seen.add(node.name);
    const cell = cellOf(lane, node);
    if (lane.cells.children[i] !== cell) lane.cells.insertBefore(cell, lane.cells.children[i] || null);
    cell.classList.toggle('selected', node.name === selected);
  });
  for (const [name, kept] of lane.byName) {
    if (seen.has(name)) continue;
    kept.cell.remove();
    lane.byName.delete(name);
  }
  if (!lane.cells.querySelector('[tabindex="0"]') && lane.cells.firstChild) lane.cells.firstChild.tabIndex = 0;
}

function cellOf(lane, node) {
  const kind = cellKind(node), text = sentence(node), key = `${kind} ${Boolean(node.turn)} ${node.ready} ${text}`;
  let kept = lane.byName.get(node.name);
  if (!kept) {
    const mark = el('span', { class: 'mark', 'aria-hidden': 'true' });
    const cell = el('button', { type: 'button', class: 'cell', tabindex: '-1', 'data-node': node.name }, mark, el('span', { class: 'name' }, node.name));
    kept = { cell, mark, key: '' };
    lane.byName.set(node.name, kept);
  }
  if (kept.key === key) return kept.cell;
  const changed = kept.key !== '' && kept.cell.dataset.kind !== kind;
  kept.key = key;
  kept.cell.dataset.kind = kind;
  kept.cell.classList.toggle('holds', Boolean(node.turn));
  kept.cell.classList.toggle('unready', !node.ready);
  kept.cell.setAttribute('aria-label', text);
  kept.cell.title = text;
  kept.mark.textContent = kindOf(kind).mark;
  if (changed) flash(kept.cell);
  return kept.cell;
}

function flash(cell) {
  cell.classList.add('flash');
  setTimeout(() => cell.classList.remove('flash'), 1600);
}

const stages = { done: 'done', soaks: 'soaks', rolls: 'under way', stopped: 'stopped', ahead: 'to come', paused: 'paused' };

function about(group, report, at, left, turns) {
  const rules = [`${group.maxUnavailable} at once`];
  if (String(group.most) !== group.maxUnavailable) rules[0] += ` (${group.most})`;
  if (group.soak) rules.push(`soaks ${span(duration(group.soak))}`);
  const lines = [
    el('h3', {}, group.name, el('span', { class: 'stage' }, at === 'soaks' ? `soaks, ${left} left` : stages[at])),
    el('p', { class: 'count' }, el('b', {}, String(group.running)), ` of ${group.nodes.length} up to date`),
    el('p', { class: 'faint' }, rules.join(' · ')),
  ];
  if (group.paused) lines.push(el('p', { class: 'why' }, paused(group.paused)));
  else if (group.pause) lines.push(el('p', { class: 'why' }, 'paused by the fleet file'));
  if (turns.length > 0) lines.push(el('p', { class: 'turns' }, 'rollout slot: ', turnText(turns)));
  return lines;
}

export function paused(mark) {
  const at = isTime(mark.time) ? ` at ${clock(mark.time)}` : '';
  return `paused by ${mark.by || 'somebody'}${at}${mark.reason ? `: ${mark.reason}` : ''}`;
}

function turnText(turns) {
  const few = 3;
  const parts = turns.slice(0, few).map((n) => `${n.name}${isTime(n.turn.since) ? ` for ${since(n.turn.since)}` : ''}`);
  if (turns.length > few) parts.push(`${turns.length - few} more`);
  return parts.join(', ');
}

// tabStop makes one cell of a lane the one that Tab stops at.
function tabStop(cells, cell) {
  if (!cell.classList.contains('cell')) return;
  for (const old of cells.querySelectorAll('[tabindex="0"]')) old.tabIndex = -1;
  cell.tabIndex = 0;
}

function move(event, cells) {
  const all = [...cells.children], at = all.indexOf(document.activeElement);
  if (at < 0 || event.altKey || event.ctrlKey || event.metaKey) return;
  const to = { ArrowRight: at + 1, ArrowLeft: at - 1, Home: 0, End: all.length - 1, ArrowDown: below(all, at, 1), ArrowUp: below(all, at, -1) }[event.key];
  if (to === undefined) return;
  event.preventDefault();
  all[Math.min(Math.max(to, 0), all.length - 1)].focus();
}

// below is the cell under or over another one, as they are wrapped at the moment.
function below(all, at, step) {
  const here = all[at].getBoundingClientRect(), middle = here.left + here.width / 2;
  for (let i = at + step, row; i >= 0 && i < all.length; i += step) {
    const box = all[i].getBoundingClientRect();
    if (box.top === here.top) continue;
    row ??= box.top;
    if (box.top !== row) break;
    if (box.left <= middle && middle <= box.right) return i;
  }
  return at;
}

const bars = ['done', 'turn', 'waits', 'behind', 'gone', 'refused', 'condemned', 'degraded']; // from what is over to what is to be looked at

export function showSummary(elements, report) {
  const counts = counted(report.groups);
  setIfChanged(elements.headline, report.summary, () => el('p', { class: 'headline' }, report.summary));
  const key = JSON.stringify([...counts]);
  setIfChanged(elements.progress, key, () => bars.filter((name) => counts.get(name) > 0).map((name) => {
    const bar = el('span', { 'data-kind': name });
    bar.style.flexGrow = counts.get(name);
    return bar;
  }));
  setIfChanged(elements.legend, key, () => kinds.filter((k) => counts.get(k.kind) > 0 || ['turn', 'waits', 'done'].includes(k.kind)).map((k) => el('li', { title: k.hint },
    el('span', { class: 'swatch', 'data-kind': k.kind, 'aria-hidden': 'true' }, k.mark), el('b', {}, String(counts.get(k.kind))), ` ${k.label}`)));
}
