// The page asks its own server every few seconds, and shows the last picture that there was when that is all that there is.

import { el, setIfChanged, setNow, clock, short, isTime } from './dom.js';
import { find } from './model.js';
import { paused, showLanes, showSummary } from './lanes.js';
import { showNode } from './details.js';
import { showGaps } from './gaps.js';

const pause = 2000; // between two questions, in milliseconds
const few = 3; // of what is to be looked at, before the rest is folded
const $ = (id) => document.getElementById(id);
const summary = { headline: $('headline'), progress: $('progress'), legend: $('legend') };

let report, answers, lost; // lost: since when this page's own server does not answer
let selected = '', opener, unfolded = false;

async function ask(path) {
  const response = await fetch(path, { headers: { Accept: 'application/json' }, signal: AbortSignal.timeout(15000) });
  return { ok: response.ok, body: await response.json() };
}

async function look() {
  try {
    const [fleet, said] = [await ask('api/v1/fleet'), await ask('api/v1/answers')];
    answers = said.body;
    setNow(answers.time);
    if (fleet.ok) report = complete(fleet.body);
    lost = undefined;
  } catch {
    lost ??= Date.now();
  }
  show();
}

function complete(fleet) {
  fleet.groups ??= [];
  for (const group of fleet.groups) group.nodes ??= [];
  return fleet;
}

function show() {
  showFreshness();
  showNotices();
  if (!report) return;
  for (const id of ['summary', 'rollout', 'gaps']) $(id).hidden = false;
  showSummary(summary, report);
  showLanes($('lanes'), report, selected, choose);
  showGaps($('charts'), answers, report);
  if (selected) showNode($('node'), find(report, selected), selected, close);
  document.title = `${report.running}/${report.nodes} · perch fleet`;
}

const silentSince = () => answers?.gaps.findLast((g) => !g.to)?.from;

function showFreshness() {
  const element = $('freshness');
  if (lost) {
    element.dataset.state = 'stale';
    element.textContent = 'this page’s server does not answer';
  } else if (answers.error) {
    element.dataset.state = 'stale';
    element.textContent = report ? `stale: picture of ${clock(answers.answered)}` : 'no picture yet';
  } else if (answers.answered) {
    element.dataset.state = 'live';
    element.textContent = `live, ${clock(answers.answered)}`;
  }
}

function notice(className, title, ...rest) {
  return el('p', { class: `notice ${className}` }, el('b', {}, title), ' ', rest);
}

function showNotices() {
  const found = [];
  if (lost) {
    found.push(['bad', 'This page’s server does not answer.', `It is asked again and again${report ? '; what is shown is its last picture' : ''}. Does perch fleet serve still run?`]);
  } else if (answers.error) {
    const from = silentSince();
    found.push(['bad stale', 'The API server cannot be asked', isTime(from) ? `since ${clock(from)}. ` : '. ',
      report ? `What is shown is the picture of ${clock(answers.answered)}; this page goes on asking. ` : 'There is no picture yet; this page goes on asking. ', answers.error]);
  }
  if (report) found.push(...standing());
  const more = (report?.problems || []).slice(few);
  setIfChanged($('notices'), JSON.stringify([found, more]), () => [...found.map(([className, title, ...rest]) => notice(className, title, ...rest)), more.length > 0 ? folded(more) : ''].filter(Boolean));
}

// folded keeps a long list from pushing the rollout off the screen.
function folded(problems) {
  const list = el('details', { class: 'notice look', open: unfolded, ontoggle: () => { unfolded = list.open; } },
    el('summary', {}, el('b', {}, `${problems.length} more to look at`)), el('ul', {}, problems.map((problem) => el('li', {}, problem))));
  return list;
}

// standing is what operators have said, and what somebody should look at.
function standing() {
  const most = 8, found = [];
  if (report.paused) found.push(['paused', 'All groups are', paused(report.paused)]);
  for (const group of report.groups) if (group.paused) found.push(['paused', `Group ${group.name} is`, paused(group.paused)]);
  for (const block of (report.condemned || []).slice(0, most)) {
    const at = isTime(block.time) ? ` at ${clock(block.time)}` : '';
    found.push([block.retried ? 'paused' : 'bad', `Commit ${short(block.commit)} is blocked`, `by node ${block.node}${at}${block.reason ? `: ${block.reason}` : ''}${retried(block)}`]);
  }
  for (const problem of (report.problems || []).slice(0, few)) found.push(['look', 'Look:', problem]);
  return found;
}

function retried(block) {
  if (!block.retried) return '';
  return report.retry ? `. ${report.retry.by || 'somebody'} lets it be tried again${report.retry.reason ? `: ${report.retry.reason}` : ''}` : '. It may be tried again';
}

function choose(name, from) {
  selected = name;
  opener = from;
  $('node').hidden = false;
  document.body.classList.add('with-node');
  history.replaceState(null, '', `#${encodeURIComponent(name)}`);
  show();
  $('node-title')?.focus();
}

function close() {
  selected = '';
  $('node').hidden = true;
  document.body.classList.remove('with-node');
  history.replaceState(null, '', location.pathname);
  show();
  opener?.focus();
}

document.addEventListener('keydown', (event) => {
  if (event.key === 'Escape' && selected) close();
});

async function main() {
  if (location.hash.length > 1) {
    try {
      selected = decodeURIComponent(location.hash.slice(1));
      $('node').hidden = false;
      document.body.classList.add('with-node');
    } catch { /* no name of a node */ }
  }
  for (;;) {
    if (!document.hidden) await look();
    await new Promise((done) => { setTimeout(done, pause); });
  }
}

document.addEventListener('visibilitychange', () => { if (!document.hidden && answers) look(); });
main();
