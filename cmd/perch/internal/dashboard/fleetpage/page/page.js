// This module polls the page's server and renders the result. If a poll fails, the last known state stays visible.

import {
  el, update, renderMessage, setServerTime, setDataTime, getDataTime, setSubjects, getSubject, formatDuration, formatTime, abbreviateCommit, isTime, now, omitAges,
} from './dom.js';
import { countUpToDate, describePause, findNode } from './model.js';
import { showLanes, showSummary } from './lanes.js';
import { showControlPlane } from './controlplane.js';
import { getVerdictTitle, nameCluster, showCluster, showVerdict, staleVerdict } from './verdict.js';
import { showNode } from './details.js';
import { showOutages } from './outages.js';

const pollIntervalMs = 2000;
const requestTimeoutMs = 15000;
const clockIntervalMs = 1000;
// maxDataAgeMs exceeds the server's longest pause plus its longest poll. Older data is stale even if nothing has failed,
// as in a tab that was hidden, or on a machine that was suspended.
const maxDataAgeMs = 60000;
// Problems beyond maxVisibleProblems are collapsed.
const maxVisibleProblems = 3;
const maxWarningNodes = 10;
const maxBlockedNotices = 8;

const $ = (id) => document.getElementById(id);
const summaryElements = { headline: $('headline'), progress: $('progress'), legend: $('legend') };

let report;
let availability;
// isDisconnected is true while the page's own server is unreachable.
let isDisconnected = false;
let selectedName = '';
// panelOpener receives the focus again when the node panel closes.
let panelOpener;

async function fetchJSON(path) {
  const response = await fetch(path, { headers: { Accept: 'application/json' }, signal: AbortSignal.timeout(requestTimeoutMs) });
  return { ok: response.ok, body: await response.json() };
}

async function fetchAvailability() {
  const { ok, body } = await fetchJSON('api/v1/answers');
  if (!ok) throw new Error('the server has sent no availability');
  setServerTime(body.time);
  return body;
}

async function poll() {
  try {
    // The time of the data is fetched first, so that a report is never older than the page says. Only the request for
    // the report waits for the server's first poll.
    let latest = await fetchAvailability();
    const fleetResponse = await fetchJSON('api/v1/fleet');
    if (!latest.answered) latest = await fetchAvailability();
    availability = latest;
    if (fleetResponse.ok) {
      report = normalizeReport(fleetResponse.body);
      setDataTime(availability.answered);
    }
    isDisconnected = false;
  } catch {
    isDisconnected = true;
  }
  render();
}

// normalizeReport replaces missing lists with empty ones.
function normalizeReport(fleet) {
  fleet.groups ??= [];
  for (const group of fleet.groups) group.nodes ??= [];
  return fleet;
}

// isStale reports whether the last report may be wrong by now.
const isStale = () => isDisconnected || Boolean(availability.error) || !availability.answered || now() - getDataTime() > maxDataAgeMs;

function render() {
  setSubjects(report?.subjects);
  showFreshness();
  showNotices();
  if (!report) return;
  for (const id of ['verdict', 'summary', 'rollout', 'gaps']) $(id).hidden = false;
  showCluster($('cluster'), report.cluster);
  showControlPlane($('control-plane'), $('cards'), report, selectNode);
  showSummary(summaryElements, report);
  showLanes($('lanes'), report, selectedName, selectNode);
  showOutages($('charts'), availability, report);
  $('node').hidden = !selectedName;
  document.body.classList.toggle('with-node', Boolean(selectedName));
  if (selectedName) showNode($('node'), findNode(report, selectedName), selectedName, closeNodePanel);
}

const getOutageStart = () => availability?.gaps.findLast((g) => !g.to)?.from;

// showFreshness renders everything that depends on the age of the data. It also runs between polls, which can hang.
function showFreshness() {
  if (!availability && !isDisconnected) return;
  const state = isStale() ? 'stale' : 'live';
  $('freshness').dataset.state = state;
  document.body.classList.toggle('outdated', state === 'stale');
  const connection = report ? state : 'no data yet';
  update($('connection'), isDisconnected ? 'disconnected' : connection);
  if (!report) return;
  const age = formatDuration(Math.round((now() - getDataTime()) / 1000));
  update($('data-time'), `, updated ${formatTime(getDataTime())} (${age} ago)`);
  const verdict = state === 'stale' ? staleVerdict : report.verdict;
  showVerdict($('verdict'), verdict);
  const count = `${countUpToDate(report.groups)}/${report.nodes}`;
  document.title = [getVerdictTitle(verdict), nameCluster(report.cluster), count, 'perch fleet'].filter(Boolean).join(' · ');
}

function renderNotice([className, title, ...text]) {
  return el('p', { class: `notice ${className}`, 'data-key': omitAges(`${title} ${text[0]}`) }, el('b', {}, title), ' ', text.map(renderMessage));
}

function showNotices() {
  const notices = [];
  if (isDisconnected) {
    notices.push(['bad', 'Lost connection to the server.', `Retrying${report ? '; showing the last known state' : ''}. Check that perch fleet serve is still running.`]);
  } else if (availability.error) {
    const start = getOutageStart();
    notices.push(['bad stale', 'The API server has been unreachable', isTime(start) ? `since ${formatTime(start)}. ` : '. ',
      report ? `Retrying; showing the state as of ${formatTime(getDataTime())}. ` : 'Retrying; no data is available yet. ', availability.error]);
  }
  if (report) notices.push(...listFleetNotices());
  const problems = (report?.problems || []).slice(maxVisibleProblems);
  const warnings = (report?.warnings || []).map(describeWarning);
  update($('notices'), notices.map(renderNotice), renderCollapsedList('more problem', problems), renderCollapsedList('warning', warnings));
}

// renderCollapsedList renders an expandable list, so that many entries do not push the rollout off the screen.
function renderCollapsedList(noun, entries) {
  return entries.length > 0 && el('details', { class: 'notice problem', 'data-key': noun },
    el('summary', {}, el('b', {}, `${entries.length} ${noun}${entries.length === 1 ? '' : 's'}`)),
    el('ul', {}, entries.map((entry) => el('li', { 'data-key': omitAges(entry) }, renderMessage(entry)))));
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

// selectNode opens the panel of a node. opener is undefined if the address has selected it.
function selectNode(name, opener) {
  selectedName = name;
  panelOpener = opener;
  history.replaceState(null, '', `#${encodeURIComponent(name)}`);
  if (!report) return;
  // The scroll position and the selected text of another node must not carry over.
  $('node').replaceChildren();
  $('node').scrollTop = 0;
  render();
  $('node-title').focus();
}

function closeNodePanel() {
  selectedName = '';
  history.replaceState(null, '', location.pathname);
  if (!report) return;
  render();
  panelOpener?.focus();
}

// followAddress shows the panel of the node that the fragment of the address names.
function followAddress() {
  let name = '';
  try {
    name = decodeURIComponent(location.hash.slice(1));
  } catch {
    // A fragment that cannot be decoded does not name a node.
  }
  if (name) selectNode(name);
  else if (selectedName) closeNodePanel();
}

async function main() {
  document.addEventListener('keydown', (event) => { if (event.key === 'Escape' && selectedName) closeNodePanel(); });
  document.addEventListener('visibilitychange', () => { if (!document.hidden && availability) poll(); });
  addEventListener('hashchange', followAddress);
  // The header wraps in a narrow window, and neither the panel nor a focused element may end up behind it.
  new ResizeObserver(() => document.documentElement.style.setProperty('--bar-height', `${$('bar').offsetHeight}px`)).observe($('bar'));
  setInterval(showFreshness, clockIntervalMs);
  followAddress();
  for (;;) {
    if (!document.hidden) await poll();
    await new Promise((resolve) => { setTimeout(resolve, pollIntervalMs); });
  }
}

main();
