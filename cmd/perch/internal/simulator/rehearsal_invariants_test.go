package simulator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the invariants of rehearsals.

// rehearsalPrefix marks the writes of a rehearsal, so that events and invariants do not mistake them for those of a change.
const rehearsalPrefix = "rehearsal/"

// rehearsalRun is one rehearsal of an agent.
type rehearsalRun struct {
	ctx      context.Context
	started  time.Time
	from, to state.Origin
	// isEarly is true if the rehearsal began without a slot, during the soak of another node.
	isEarly bool
	// isNodeFull is true if the kubelet had no room for another Pod at the start.
	isNodeFull bool
	// isComplete is true if the rehearsal was not canceled before its verdict, and the kubelet was running until then.
	isComplete bool
	// mayContinue is true if a failure was excused, after which the remaining Pods are rehearsed.
	mayContinue bool
	// installed holds the Pods of a rehearsal of the current manifests.
	installed render.Manifests
	// compared holds the current Pods with which a timeout may be compared.
	compared render.Manifests
}

// observedRehearser tells the rehearsals of the current manifests from those of a commit.
type observedRehearser struct {
	rollout.Rehearser
	node *simNode
}

// Run marks the steps of one rehearsal, which may test only the arguments, or compare a timeout.
func (r observedRehearser) Run(ctx context.Context, change rehearsal.Change) (rehearsal.Results, error) {
	r.node.mutex.Lock()
	p := r.node.process
	r.node.mutex.Unlock()
	if p != nil {
		p.attempt = rehearsalAttempt{change: change}
	}
	return r.Rehearser.Run(ctx, change)
}

// rehearsalAttempt is the last call of Rehearser.Run.
type rehearsalAttempt struct {
	change     rehearsal.Change
	hasStarted bool
}

func (r observedRehearser) StartInstalled(ctx context.Context, pods, installed render.Manifests) (rehearsal.Results, error) {
	r.node.mutex.Lock()
	p := r.node.process
	r.node.mutex.Unlock()
	if p == nil {
		return r.Rehearser.StartInstalled(ctx, pods, installed)
	}
	if p.skipsRehearsals {
		r.node.world.fault("rehearsal turn: node %s rehearses its current Pods although health.rehearse is false", r.node.name)
	}
	previous := p.rehearsal
	p.rehearsal = rehearsalRun{started: time.Now(), installed: pods}
	results, err := r.Rehearser.StartInstalled(ctx, pods, installed)
	// A commit gets no verdict if this rehearsal is interrupted or fails too.
	previous.isComplete = previous.isComplete && err == nil && results.Failure() == nil
	previous.started = cmp.Or(previous.started, p.rehearsal.started)
	p.rehearsal = previous
	return results, err
}

func (r observedRehearser) RunStartTest(ctx context.Context, installed render.Manifests, suspect string) (rehearsal.StartTest, error) {
	r.node.mutex.Lock()
	p := r.node.process
	r.node.mutex.Unlock()
	if p == nil {
		return r.Rehearser.RunStartTest(ctx, installed, suspect)
	}
	if p.skipsRehearsals {
		r.node.world.fault("rehearsal turn: node %s runs a start test although health.rehearse is false", r.node.name)
	}
	previous := p.rehearsal
	p.rehearsal = rehearsalRun{started: time.Now(), installed: installed}
	startTest, err := r.Rehearser.RunStartTest(ctx, installed, suspect)
	// A commit gets no verdict if the start test is interrupted or never runs.
	previous.isComplete = previous.isComplete && err == nil && startTest.Failure == ""
	previous.started = cmp.Or(previous.started, p.rehearsal.started)
	p.rehearsal = previous
	return startTest, err
}

// isPermanentEntry reports whether a name is neither hidden nor that of a temporary Pod's manifest.
func isPermanentEntry(name string) bool {
	return !strings.HasPrefix(name, ".") && !strings.HasSuffix(name, manifestdir.RehearsalExtension)
}

// classifyWrite adds rehearsalPrefix to the path of a write that belongs to a rehearsal.
func (p *process) classifyWrite(path string) string {
	if strings.HasPrefix(path, "manifests/") {
		p.isWritingTemporaryPod = strings.Contains(path, manifestdir.RehearsalExtension)
	}
	if strings.HasPrefix(path, "volumes/rehearsal") || strings.HasPrefix(path, "manifests") && p.isWritingTemporaryPod {
		return rehearsalPrefix + path
	}
	return path
}

// checkRehearsalStart checks that a node rehearses only a new commit that it would be allowed to begin, and only once,
// unless it has waited after an attempt that did not finish. An early rehearsal needs no slot, and may be repeated in the turn.
func (p *process) checkRehearsalStart(ctx context.Context) {
	if p.isDead() {
		return
	}
	n, w := p.node, p.node.world
	if p.rehearsal.installed != nil || p.attempt.hasStarted {
		p.rehearsal.isNodeFull = n.kubelet.IsImpaired(fakes.Full)
		if p.attempt.change.HasLongestTimeout {
			p.rehearsal.compared = p.attempt.change.Installed
		}
		return
	}
	p.attempt.hasStarted = true
	stored := p.state()
	previous := p.rehearsal
	run := rehearsalRun{ctx: ctx, started: time.Now(), to: *p.store().LastSync().Desired, isNodeFull: n.kubelet.IsImpaired(fakes.Full)}
	if stored.Confirmed != nil {
		run.from = *stored.Confirmed
	}
	p.rehearsal = run
	if previous.mayContinue && previous.ctx == ctx {
		p.rehearsal.isEarly = previous.isEarly
		return
	}
	soakingNodes := p.takeEarlyTurn(run.to.Commit)
	p.rehearsal.isEarly = len(soakingNodes) > 0
	etcd, _ := n.kubelet.RunningManifest("etcd.yaml")

	n.mutex.Lock()
	n.lackedEtcd = n.lackedEtcd || etcd.Pod == nil
	mayRepeat := previous.isEarly || len(n.pardoned) > 0 || !n.refused.Before(previous.started)
	isHeldByFile := !n.held.IsZero()
	hasWaitedForLock := time.Since(n.planEndsAt) < time.Second
	n.mutex.Unlock()

	fault := func(problem string) {
		w.fault("rehearsal turn: node %s rehearses revision %s %s", n.name, run.to.Short(), problem)
	}
	_, isWindowClosed := w.closedCommits.Load(run.to.Commit)
	switch {
	case p.skipsRehearsals:
		fault("although health.rehearse is false")
	case w.isOverridden(run.to.Commit):
		fault("although the fleet file overrides that")
	case stored.InProgress != nil || run.from.Digest == run.to.Digest:
		fault("for a rollback, a fix or a drift repair")
	case !hasWaitedForLock && (isHeldByFile || state.ReadHolds(n.state(), "").Node != nil):
		fault("while it is held")
	case isWindowClosed:
		fault("outside its maintenance window")
	case n.isPausedAt(run.started):
		fault("although its group is paused")
	}
	isRecorded := stored.Rehearsal != nil && stored.Rehearsal.Digest == run.to.Digest || stored.Rejection(run.to.Digest) != nil
	isRepeated := previous.isComplete && previous.to.Digest == run.to.Digest && !mayRepeat && !w.hasOverriddenCommit()
	unfinished := stored.Delays.Find(state.DelayRehearsal)
	isDue := unfinished != nil && unfinished.Digest == run.to.Digest && !unfinished.IsPending()
	if (isRecorded || isRepeated) && !isDue {
		w.fault("rehearsed once: node %s rehearses revision %s again", n.name, run.to.Short())
	}
	// The rules for slots, groups and the blocks of other nodes are those of a change.
	n.isNext(state.Transaction{From: run.from, To: run.to, Started: run.started.Truncate(time.Second)}, soakingNodes...)
}

// wasLostBeforePublishing reports whether a node was lost while it still held the slot of a failed rehearsal. It publishes
// the failure before it releases the slot, so other nodes may have no way to know of it.
func (n *simNode) wasLostBeforePublishing(r state.Rejection) bool {
	if !r.Rehearsed || !n.world.lost(n.name) {
		return false
	}
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.released.Before(r.RejectedAt)
}

// hasOverriddenCommit reports whether an override may have lifted a block, after which a later commit is rehearsed again.
func (w *world) hasOverriddenCommit() (found bool) {
	w.overriddenCommits.Range(func(_, _ any) bool {
		found = true
		return false
	})
	return found
}

func (p *process) noteRehearsalEnd() {
	if ctx := p.rehearsal.ctx; ctx != nil && ctx.Err() == nil {
		p.rehearsal.isComplete = p.node.kubelet.CheckReachable(ctx, nil) == nil
	}
}

// noteUnhealthyPods records the Pods that the agent finds unhealthy in the same sync as a rehearsal.
func (p *process) noteUnhealthyPods(ctx context.Context, unhealthy map[string]string) {
	if len(unhealthy) == 0 || ctx != p.rehearsal.ctx {
		return
	}
	p.rehearsal.mayContinue = true
	p.node.mutex.Lock()
	defer p.node.mutex.Unlock()
	p.node.excusedFiles = slices.AppendSeq(p.node.excusedFiles, maps.Keys(unhealthy))
}

// checkTemporaryPods is called after an agent has written or removed the manifest of a temporary Pod.
func (p *process) checkTemporaryPods() {
	n, w := p.node, p.node.world
	run := p.rehearsal
	if violations := n.kubelet.Violations(); len(violations) > 0 {
		w.fault("valid: on node %s the kubelet met %s", n.name, violations[0])
	}
	for _, manifest := range n.kubelet.TakeTemporaryPods() {
		pod := manifest.Name[:max(0, strings.LastIndex(manifest.Name, "-"))]
		if p.isLeftover(manifest) {
			continue
		}
		version := versionOf(manifest)
		n.traceRehearsal(pod, version)
		w.say(n.name, "runs a temporary Pod for %s %s", pod, version)
		switch {
		case run.started.IsZero() || run.isNodeFull:
			w.fault("rehearsal evicts: node %s starts a temporary Pod without room for it", n.name)
		case slices.ContainsFunc(slices.Concat(run.installed, run.compared), func(m render.Manifest) bool { return m.Name == pod }):
			continue // It mounts the files of the real Pod.
		case version != w.names(run.to.Commit)[pod]:
			w.fault("rehearsal turn: node %s rehearses %s %s, which its desired commit does not have", n.name, pod, version)
		}
		for _, volume := range manifest.Pod.Spec.Volumes {
			if volume.HostPath == nil || volume.HostPath.Path == hostMountPath {
				continue
			}
			if _, err := os.Stat(filepath.Join(volume.HostPath.Path, "version")); err != nil {
				w.fault("files: on node %s a temporary Pod mounts a missing directory: %v", n.name, err)
			}
		}
	}
}

// isLeftover reports whether another process has written the manifest of a temporary Pod.
func (p *process) isLeftover(manifest render.Manifest) bool {
	return manifest.File == plannedFile || slices.Contains(p.leftovers, manifest.File)
}

// failsRehearsal reports whether a version of a Pod fails its rehearsal. An API server reads its files only if there is an
// etcd for it, and etcd only prints its version.
func failsRehearsal(pod, version string, hasEtcd bool) bool {
	switch {
	case pod == "proxy": // It has no check command.
		return false
	case version == badFile:
		return pod != "etcd" && (pod != "kube-apiserver" || hasEtcd)
	}
	return version == badFlag || version == falseAlarm
}

// checkWriteWasRehearsed checks that a change does not install a Pod that fails its rehearsal, unless there is a reason.
func (p *process) checkWriteWasRehearsed(change state.Transaction, pod string) {
	n, w := p.node, p.node.world
	version := w.names(change.To.Commit).on(n.name)[pod]
	n.mutex.Lock()
	fails := failsRehearsal(pod, version, !n.lackedEtcd)
	// A rehearsal may be inconclusive if the kubelet or the disk has failed, or if a Secret could not be decrypted.
	mayBeInconclusive := n.wasImpaired || !n.missed.IsZero() || !n.refused.IsZero() || n.wasKeyUnusable
	mayBeInconclusive = mayBeInconclusive || slices.Contains(n.excusedFiles, pod+".yaml")
	hasSkipped := n.hasSkippedRehearsals
	n.mutex.Unlock()
	isNew := version != w.names(change.From.Commit)[pod]
	isUpdate := !change.FromStore && len(change.ReplacedDigests) == 0 && change.From.Digest != render.Manifests(nil).Digest()
	if !fails || !isNew || !isUpdate || hasSkipped || w.isOverridden(change.To.Commit) {
		return
	}
	last := p.state().Rehearsal
	isReported := last != nil && last.Digest == change.To.Digest &&
		slices.ContainsFunc(last.Inconclusive, func(p state.InconclusivePod) bool { return p.Pod == "kube-system/"+pod })
	if !isReported || !mayBeInconclusive {
		w.fault("rehearsed: node %s installs %s %s, which fails its rehearsal; the last rehearsal is %+v", n.name, pod, version, last)
	}
}

// checkRehearsalBlock checks that a revision that a rehearsal has blocked really fails it. The mutex is held.
func (n *simNode) checkRehearsalBlock(r state.Rejection) {
	for pod, version := range n.world.names(r.Commit).on(n.name) {
		if failsRehearsal(pod, version, true) {
			return
		}
	}
	n.world.fault("refused: node %s refuses revision %s, which passes its rehearsal: %s", n.name, r.Short(), r.Reason)
}

// checkSyncAfterRehearsal is called after each sync. No rehearsal refuses a commit with its override, on this node or
// through another one, and no temporary file counts as drift.
func (p *process) checkSyncAfterRehearsal(last state.LastSync) {
	n, w := p.node, p.node.world
	if refusal := last.Refusal; refusal != nil && strings.Contains(last.Error, "failed its rehearsal") {
		isOwn := refusal.Reason == state.ReasonRehearsal
		if w.isOverridden(refusal.Commit) && (isOwn || strings.Contains(last.Error, fmt.Sprintf("commit %.12s was refused on node", refusal.Commit))) {
			w.fault("overridden: node %s refuses a commit despite its override: %s", n.name, last.Error)
		}
		if isOwn && p.skipsRehearsals && last.PollResult != "" {
			w.fault("overridden: node %s refuses a commit although health.rehearse is false: %s", n.name, last.Error)
		}
	}
	if text := fmt.Sprint(last.Drift, last.Error); strings.Contains(text, manifestdir.RehearsalExtension) {
		w.fault("temporary: node %s reports a temporary Pod as drift or as an unmanaged file: %s", n.name, text)
	}
	n.checkIsPublic("its last sync", fmt.Sprint(last.Error, last.Warnings))
}

// listTemporaryFiles returns the manifests of temporary Pods, and the directory of their volumes if it exists.
func (n *simNode) listTemporaryFiles() (names []string) {
	entries, _ := os.ReadDir(n.folder())
	for _, entry := range entries {
		if strings.Contains(entry.Name(), manifestdir.RehearsalExtension) {
			names = append(names, entry.Name())
		}
	}
	if _, err := os.Lstat(n.rehearsalVolumes()); err == nil {
		names = append(names, filepath.Base(n.rehearsalVolumes()))
	}
	return names
}

// watchLeftovers is called when an agent starts. It checks that the files of an interrupted rehearsal are gone soon after.
func (p *process) watchLeftovers() {
	const timeout = time.Second
	n := p.node
	started := time.Now()
	n.kubelet.TakeTemporaryPods() // An earlier process has written these, and may have removed their files.
	if p.leftovers = n.listTemporaryFiles(); len(p.leftovers) == 0 {
		return
	}
	time.AfterFunc(timeout+aside, func() {
		n.mutex.Lock()
		isUndisturbed := n.process == p && !p.dead && n.slow == 0 && n.refused.Before(started) && n.planEndsAt.Before(started) && !n.writing.Load()
		n.mutex.Unlock()
		if !isUndisturbed {
			return
		}
		for _, name := range n.listTemporaryFiles() {
			isReused := !strings.Contains(name, manifestdir.RehearsalExtension) && !p.rehearsal.started.IsZero()
			if slices.Contains(p.leftovers, name) && !isReused {
				n.world.fault("temporary: on node %s, %s has survived the start of the agent", n.name, name)
			}
		}
	})
}

// privateTexts lists the output of programs that only root on their node may see.
var privateTexts = []string{fakes.QuoteMount(hostMountPath), fakes.QuoteMount("/s"), fakes.TerminationMessage}

func (n *simNode) checkIsPublic(place, text string) {
	if slices.ContainsFunc(privateTexts, func(private string) bool { return strings.Contains(text, private) }) {
		n.world.fault("private: node %s reveals a program's output in %s: %s", n.name, place, text)
	}
}

func (n *simNode) checkRequestIsPublic(r *http.Request) {
	if r.Body == nil {
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		n.world.t.Error(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	n.checkIsPublic("the cluster", string(body))
}

// logChecker checks the log entries of all levels.
type logChecker struct{ *simNode }

func (logChecker) Levels() []logrus.Level { return logrus.AllLevels }

func (c logChecker) Fire(e *logrus.Entry) error {
	text := fmt.Sprint(e.Message, e.Data)
	c.checkIsPublic("its log", text)
	if strings.Contains(e.Message, "unmanaged") && strings.Contains(text, manifestdir.RehearsalExtension) {
		c.world.fault("temporary: node %s takes a temporary Pod for an unmanaged file: %s", c.name, text)
	}
	return nil
}
