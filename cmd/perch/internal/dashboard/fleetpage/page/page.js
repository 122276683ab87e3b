// This module polls the page's server and renders the result. If a poll fails, the last known state stays visible.

import { el, renderIfChanged, renderMessage, setServerTime, setSubjects, getSubject, formatTime, abbreviateCommit, isTime } from './dom.js';
import { describePause, findNode } from './model.js';
import { showLanes, showSummary } from './lanes.js';
import { showControlPlane } from './controlplane.js';
import { getVerdictTitle, nameCluster, showCluster, showVerdict, staleVerdict } from './verdict.js';
import { showNode } from './details.js';
import { showOutages } from './outages.js';

const pollIntervalMs = 2000;
const requestTimeoutMs = 15000;
// Problems beyond maxVisibleProblems are collapsed.
const maxVisibleProblems = 3;
const maxWarningNodes = 10;
const maxBlockedNotices = 8;

const $ = (id) => document.getElementById(id);
const summaryElements = { headline: $('headline'), progress: $('progress'), legend: $('legend') };

let report;
let availability;
// disconnectedSince is set while the page's own server is unreachable.
let disconnectedSince;
let selectedName = '';
// selectedCell receives the focus again when the node panel closes.
let selectedCell;
// expandedLists holds the nouns of the collapsed lists that the user has opened.
const expandedLists = new Set();

async function fetchJSON(path) {
  const response = await fetch(path, { headers: { Accept: 'application/json' }, signal: AbortSignal.timeout(requestTimeoutMs) });
  return { ok: response.ok, body: await response.json() };
}

async function poll() {
  try {
    const fleetResponse = await fetchJSON('api/v1/fleet');
    const availabilityResponse = await fetchJSON('api/v1/answers');
    availability = availabilityResponse.body;
    setServerTime(availability.time);
    if (fleetResponse.ok) report = normalizeReport(fleetResponse.body);
    disconnectedSince = undefined;
  } catch {
    disconnectedSince ??= Date.now();
  }
  render();
}

// normalizeReport replaces missing lists with empty ones.
function normalizeReport(fleet) {
  fleet.groups ??= [];
  for (const group of fleet.groups) group.nodes ??= [];
  return fleet;
}

function render() {
  setSubjects(report?.subjects);
  showFreshness();
  showNotices();
  if (!report) return;
  for (const id of ['verdict', 'summary', 'rollout', 'gaps']) $(id).hidden = false;
  const verdict = disconnectedSince || availability.error ? staleVerdict : report.verdict;
  showVerdict($('verdict'), verdict);
  showCluster($('cluster'), report.cluster);
  showControlPlane($('control-plane'), $('cards'), report);
  showSummary(summaryElements, report);
  showLanes($('lanes'), report, selectedName, selectNode);
  showOutages($('charts'), availability, report);
  if (selectedName) showNode($('node'), findNode(report, selectedName), selectedName, closeNodePanel);
  document.title = [getVerdictTitle(verdict), nameCluster(report.cluster), `${report.running}/${report.nodes}`, 'perch fleet'].filter(Boolean).join(' · ');
}

const getOutageStart = () => availability?.gaps.findLast((g) => !g.to)?.from;

function showFreshness() {
  const element = $('freshness');
  if (disconnectedSince) {
    element.dataset.state = 'stale';
    element.textContent = 'disconnected';
  } else if (availability.error) {
    element.dataset.state = 'stale';
    element.textContent = report ? `stale, last updated ${formatTime(availability.answered)}` : 'no data yet';
  } else if (availability.answered) {
    element.dataset.state = 'live';
    element.textContent = `live, ${formatTime(availability.answered)}`;
  }
}

function renderNotice([className, title, ...text]) {
  return el('p', { class: `notice ${className}` }, el('b', {}, title), ' ', text.map(renderMessage));
}

function showNotices() {
  const notices = [];
  if (disconnectedSince) {
    notices.push(['bad', 'Lost connection to the server.', `Retrying${report ? '; showing the last known state' : ''}. Check that perch fleet serve is still running.`]);
  } else if (availability.error) {
    const start = getOutageStart();
    notices.push(['bad stale', 'The API server has been unreachable', isTime(start) ? `since ${formatTime(start)}. ` : '. ',
      report ? `Retrying; showing the state as of ${formatTime(availability.answered)}. ` : 'Retrying; no data is available yet. ', availability.error]);
  }
  if (report) notices.push(...listFleetNotices());
  const problems = (report?.problems || []).slice(maxVisibleProblems);
  const warnings = (report?.warnings || []).map(describeWarning);
  renderIfChanged($('notices'), JSON.stringify([notices, problems, warnings]), () => {
    const elements = notices.map(renderNotice);
    if (problems.length > 0) elements.push(renderCollapsedList('more problem', problems));
    if (warnings.length > 0) elements.push(renderCollapsedList('warning', warnings));
    return elements;
  });
}

// renderCollapsedList renders an expandable list, so that many entries do not push the rollout off the screen.
function renderCollapsedList(noun, entries) {
  const remember = () => (list.open ? expandedLists.add(noun) : expandedLists.delete(noun));
  const list = el('details', { class: 'notice problem', 'data-list': noun, open: expandedLists.has(noun), ontoggle: remember },
    el('summary', {}, el('b', {}, `${entries.length} ${noun}${entries.length === 1 ? '' : 's'}`)),
    el('ul', {}, entries.map((entry) => el('li', {}, renderMessage(entry)))));
  return list;
}

function describeWarning({ nodes, message }) {
  const more = nodes.length > maxWarningNodes ? ` and ${nodes.length - maxWarningNodes} more` : '';
  return `${nodes.slice(0, maxWarningNodes).join(', ')}${more}: ${message}`;
}

// listFleetNotices returns the notices for pauses, blocked commits and problems.
function listFleetNotices() {
  const notices = [];
  if (report.paused) notices.push(['paused', 'All groups:', describePause(report.paused)]);
  for (const group of report.groups) {
    if (group.paused) notices.push(['paused', `Group ${group.name}:`, describePause(group.paused)]);
  }
  for (const block of (report.condemned || []).slice(0, maxBlockedNotices)) {
    const time = isTime(block.time) ? ` at ${formatTime(block.time)}` : '';
    const reason = block.reason ? `: ${block.reason}` : '';
    const subject = getSubject(block.commit) ? ` (${getSubject(block.commit)})` : '';
    const override = block.rehearsed && !block.replaced && !block.retried ? `; \`perch status ${block.node}\` prints the override` : '';
    notices.push([block.retried ? 'paused' : 'bad', `Commit ${abbreviateCommit(block.commit)}${subject} is ${block.suspect ? 'held back' : 'blocked'}`, `by node ${block.node}${time}${reason}${override}${describeRetry(block)}`]);
  }
  for (const problem of (report.problems || []).slice(0, maxVisibleProblems)) notices.push(['problem', 'Problem:', problem]);
  return notices;
}

function describeRetry(block) {
  if (!block.retried) return '';
  if (!report.retry) return '. It has been unblocked';
  return `. Unblocked by ${report.retry.by || 'an unknown user'}${report.retry.reason ? `: ${report.retry.reason}` : ''}`;
}

function selectNode(name, cell) {
  selectedName = name;
  selectedCell = cell;
  $('node').hidden = false;
  document.body.classList.add('with-node');
  history.replaceState(null, '', `#${encodeURIComponent(name)}`);
  render();
  $('node-title')?.focus();
}

function closeNodePanel() {
  selectedName = '';
  $('node').hidden = true;
  document.body.classList.remove('with-node');
  history.replaceState(null, '', location.pathname);
  render();
  selectedCell?.focus();
}

document.addEventListener('keydown', (event) => {
  if (event.key === 'Escape' && selectedName) closeNodePanel();
});

async function main() {
  if (location.hash.length > 1) {
    try {
      selectedName = decodeURIComponent(location.hash.slice(1));
      $('node').hidden = false;
      document.body.classList.add('with-node');
    } catch {
      // A fragment that cannot be decoded does not name a node, so it is ignored.
    }
  }
  for (;;) {
    if (!document.hidden) await poll();
    await new Promise((resolve) => { setTimeout(resolve, pollIntervalMs); });
  }
}

document.addEventListener('visibilitychange', () => { if (!document.hidden && availability) poll(); });
main();
