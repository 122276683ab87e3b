// This module renders each rollout group as a lane with one cell per node. Cells are reused across updates and modified
// only when their node changes, so an idle fleet of a thousand nodes is cheap to display.

import { el, setChildren, update, renderCommit, renderMessage, formatAgeSuffix, formatDuration, getDataTime, parseDuration } from './dom.js';
import { classifyNode, countNodesByKind, countUpToDate, describeKubernetes, describeNode, describePause, getKind, getStage, kinds } from './model.js';

// Groups with more than maxNamedNodes nodes show marks without names.
const maxNamedNodes = 24;
const maxListedSlotHolders = 3;
const flashDurationMs = 1600;

let lanes = new Map();

export function showLanes(list, report, selectedName, onSelect) {
  lanes = new Map(report.groups.map(({ name }) => [name, lanes.get(name) ?? createLane(name, onSelect)]));
  report.groups.forEach((group, index) => updateLane(lanes.get(group.name), group, report, index, selectedName));
  setChildren(list, [...lanes.values()].map((lane) => lane.item));
}

function createLane(name, onSelect) {
  const badge = el('span', { class: 'badge', 'aria-hidden': 'true' });
  const about = el('div', { class: 'about' });
  const cells = el('div', { class: 'cells', role: 'group', 'aria-label': `Nodes in group ${name}` });
  cells.addEventListener('click', (event) => {
    const cell = event.target.closest('.cell');
    if (cell) onSelect(cell.dataset.node, cell);
  });
  cells.addEventListener('keydown', (event) => moveFocus(event, cells));
  cells.addEventListener('focusin', (event) => setTabStop(cells, event.target));
  return { item: el('li', { class: 'lane' }, badge, about, cells), badge, about, cells, entriesByName: new Map() };
}

function updateLane(lane, group, report, index, selectedName) {
  const stage = getStage(group, report);
  lane.item.dataset.stage = stage;
  update(lane.badge, { done: '✓', paused: '‖', impaired: '!' }[stage] ?? String(index + 1));
  update(lane.about, renderGroupSummary(group, stage));
  lane.cells.classList.toggle('named', group.nodes.length <= maxNamedNodes);
  setChildren(lane.cells, group.nodes.map((node) => {
    const cell = updateCell(lane, node);
    cell.classList.toggle('selected', node.name === selectedName);
    return cell;
  }));
  for (const [name, entry] of lane.entriesByName) {
    if (!entry.cell.parentNode) lane.entriesByName.delete(name);
  }
  if (!lane.cells.querySelector('[tabindex="0"]') && lane.cells.firstChild) lane.cells.firstChild.tabIndex = 0;
}

// updateCell creates or updates the cell for a node, and returns it.
function updateCell(lane, node) {
  const kind = classifyNode(node);
  const description = describeNode(node);
  const key = `${kind} ${Boolean(node.turn)} ${node.ready} ${description}`;
  let entry = lane.entriesByName.get(node.name);
  if (!entry) {
    const mark = el('span', { class: 'mark', 'aria-hidden': 'true' });
    const cell = el('button', { type: 'button', class: 'cell', tabindex: '-1', 'data-node': node.name }, mark, el('span', { class: 'name' }, node.name));
    entry = { cell, mark, key: '' };
    lane.entriesByName.set(node.name, entry);
  }
  if (entry.key === key) return entry.cell;
  const kindChanged = entry.key !== '' && entry.cell.dataset.kind !== kind;
  entry.key = key;
  entry.cell.dataset.kind = kind;
  entry.cell.classList.toggle('holds', Boolean(node.turn));
  entry.cell.classList.toggle('unready', !node.ready);
  entry.cell.setAttribute('aria-label', description);
  entry.cell.title = description;
  entry.mark.textContent = getKind(kind).mark;
  if (kindChanged) flashCell(entry.cell);
  return entry.cell;
}

function flashCell(cell) {
  cell.classList.add('flash');
  setTimeout(() => cell.classList.remove('flash'), flashDurationMs);
}

function renderGroupSummary(group, stage) {
  const soakRemaining = group.soakedAt ? formatDuration((Date.parse(group.soakedAt) - getDataTime()) / 1000) : '';
  const slotHolders = group.nodes.filter((n) => n.turn);
  const settings = [`max unavailable ${group.maxUnavailable}`];
  if (String(group.most) !== group.maxUnavailable) settings[0] += ` (${group.most})`;
  if (group.soak) settings.push(`soak ${formatDuration(parseDuration(group.soak))}`);
  const lines = [
    el('h3', {}, group.name, el('span', { class: 'stage' }, stage === 'soaking' ? `soaking, ${soakRemaining} left` : stage)),
    el('p', { class: 'count' }, el('b', {}, String(countUpToDate([group]))), ` of ${group.nodes.length} up to date`),
    el('p', { class: 'faint' }, settings.join(' · ')),
  ];
  if (group.paused) lines.push(el('p', { class: 'why' }, describePause(group.paused)));
  else if (group.pause) lines.push(el('p', { class: 'why' }, 'paused by the fleet file'));
  if (slotHolders.length > 0) lines.push(el('p', { class: 'slots' }, 'rollout slot: ', describeSlotHolders(slotHolders)));
  return lines;
}

function describeSlotHolders(holders) {
  const parts = holders.slice(0, maxListedSlotHolders).map((n) => `${n.name}${formatAgeSuffix(n.turn.since)}`);
  if (holders.length > maxListedSlotHolders) parts.push(`${holders.length - maxListedSlotHolders} more`);
  return parts.join(', ');
}

// setTabStop makes cell the only cell in its lane that the Tab key focuses.
function setTabStop(cells, cell) {
  if (!cell.classList.contains('cell')) return;
  for (const previous of cells.querySelectorAll('[tabindex="0"]')) previous.tabIndex = -1;
  cell.tabIndex = 0;
}

// moveFocus handles the arrow, Home and End keys within a lane.
function moveFocus(event, container) {
  const cells = [...container.children];
  const index = cells.indexOf(document.activeElement);
  const hasModifier = event.altKey || event.ctrlKey || event.metaKey;
  if (index < 0 || hasModifier) return;
  const target = {
    ArrowRight: index + 1,
    ArrowLeft: index - 1,
    Home: 0,
    End: cells.length - 1,
    ArrowDown: findVerticalNeighbor(cells, index, 1),
    ArrowUp: findVerticalNeighbor(cells, index, -1),
  }[event.key];
  if (target === undefined) return;
  event.preventDefault();
  cells[Math.min(Math.max(target, 0), cells.length - 1)].focus();
}

// findVerticalNeighbor returns the index of the cell below (step 1) or above (step -1) a cell in the current layout. It
// returns index if there is no such cell.
function findVerticalNeighbor(cells, index, step) {
  const origin = cells[index].getBoundingClientRect();
  const center = origin.left + origin.width / 2;
  for (let i = index + step, rowTop; i >= 0 && i < cells.length; i += step) {
    const box = cells[i].getBoundingClientRect();
    if (box.top === origin.top) continue;
    rowTop ??= box.top;
    if (box.top !== rowTop) break;
    if (box.left <= center && center <= box.right) return i;
  }
  return index;
}

// progressOrder lists the segments of the progress bar, from completed to most urgent.
const progressOrder = ['done', 'turn', 'maintenance', 'waits', 'behind', 'idle', 'gone', 'refused', 'condemned', 'degraded'];

// renderHeadline does not show the report's summary, whose count of updated nodes can contradict the other counts.
function renderHeadline(report) {
  const count = `${countUpToDate(report.groups)} of ${report.nodes} ${report.nodes === 1 ? 'node' : 'nodes'} up to date`;
  const headline = report.commit ? [count, ...report.remarks ?? []].join('; ') : report.summary;
  const kubernetes = describeKubernetes(report.kubernetes);
  const facts = [report.commit && ['Target commit ', renderCommit(report.commit)], kubernetes && `Kubernetes ${kubernetes}`].filter(Boolean);
  return [
    el('p', { class: 'headline' }, renderMessage(headline)),
    el('p', { class: 'faint' }, facts.map((fact, i) => [i > 0 && ' · ', fact])),
  ];
}

// showSummary renders the headline, the progress bar and the legend.
export function showSummary(elements, report) {
  const counts = countNodesByKind(report.groups);
  update(elements.headline, renderHeadline(report));
  update(elements.progress, progressOrder.filter((name) => counts.get(name) > 0).map((name) => {
    const segment = el('span', { 'data-kind': name });
    segment.style.flexGrow = counts.get(name);
    return segment;
  }));
  const isInLegend = (k) => counts.get(k.kind) > 0 || ['turn', 'waits', 'done'].includes(k.kind);
  update(elements.legend, kinds.filter(isInLegend).map((k) => el('li', { title: k.hint, 'data-key': k.kind },
    el('span', { class: 'swatch', 'data-kind': k.kind, 'aria-hidden': 'true' }, k.mark), el('b', {}, String(counts.get(k.kind))), ` ${k.label}`)));
}
