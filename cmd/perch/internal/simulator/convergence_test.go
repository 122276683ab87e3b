package simulator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// calm ends all faults, and sees that every node comes to run the newest commit, which is a good one, and that everybody is told.
func (w *world) calm() {
	w.happened.Add(1)
	w.calms.Store(true)
	w.git.SetDown(false)
	w.git.SetLatency(0)
	for _, n := range w.nodes {
		n.mends()
		n.waitForKilledPlan()
		time.Sleep(apart)
	}
	commit := w.newest
	isStalled := w.isWindowClosed || w.content.hasFalseAlarm() && !w.isOverridden(commit)
	w.isWindowClosed = false
	if !w.begin.done || isStalled || w.content.bad() || w.git.AcceptableHead() != commit || slices.ContainsFunc(w.nodes, (*simNode).refusesNewest) || w.dropsEtcd() {
		w.content = w.final()
		commit = w.merge("the last commit")
	}
	w.say("", "> all faults have ended")
	if w.begin.jinxed > 0 {
		w.awaits(event{what: "break all Pods of a node", node: everywhere, a: w.begin.jinxed - 1, turning: slices.Index(turnings, "manifests/"), nth: 1})
	}
	synctest.Wait() // until the agents run that were stopped
	for _, n := range w.nodes {
		if w.begin.told || w.begin.done { // who steers an agent has it sync, too
			n.ask()
			time.Sleep(apart)
		}
	}
	w.arrive(commit)
	time.Sleep(time.Minute)
	if w.arrive(commit); w.broken() != "" { // an edit by hand may have been left to undo
		return
	}
	for _, n := range w.nodes { // what has hit one as it changed may last
		time.Sleep(time.Until(n.kubelet.BrokenUntil()))
	}
	for _, n := range w.nodes {
		if n.undoKeptEdits() {
			time.Sleep(3 * time.Minute)
			w.arrive(commit)
		}
	}
	for _, n := range w.nodes {
		n.check(commit)
	}
	w.freed()
	w.rests()
	if w.begin.back && w.broken() == "" {
		w.returns()
	}
}

// refusesNewest reports whether a node blocks what the newest commit says, or is about to: what was broken from outside may have been held against it.
func (n *simNode) refusesNewest() bool {
	stored, _ := n.stores()
	same := func(commit string) bool {
		return maps.Equal(n.world.names(commit).on(n.name), n.world.content.on(n.name))
	}
	return !n.world.content.on(n.name).controls() || stored.InProgress != nil && stored.InProgress.IsRollingBack() && same(stored.InProgress.To.Commit) ||
		slices.ContainsFunc(stored.Rejected, func(r state.Rejection) bool { return same(r.Commit) && !r.Rehearsed })
}

// dropsEtcd reports whether the newest commit takes away members of etcd that a fleet has come to run. For its quorum no more than one may go.
func (w *world) dropsEtcd() bool {
	return len(w.nodes) > 1 && w.content["etcd"] == "" && slices.ContainsFunc(w.nodes, func(n *simNode) bool {
		stored, _ := n.stores()
		return stored.Confirmed != nil && w.names(stored.Confirmed.Commit)["etcd"] != "" || stored.InProgress != nil && w.names(stored.InProgress.To.Commit)["etcd"] != ""
	})
}

// mends ends the faults of a node. What is flaky gets better by itself.
func (n *simNode) mends() {
	n.register()
	n.world.etcd.Partition(n.index, 0)
	n.stopKubelet(false)
	n.holdByFile(false)
	n.kubelet.LoseNormalPod(0, false)
	n.kubelet.Impair(fakes.Slow, 0)
	if n.world.begin.hasSecret {
		n.installKey(rightKey)
	}
	if n.kubelet.BrokenUntil().After(time.Now()) {
		n.kubelet.Break("", 0)
	}
	n.inject(func(f *faults) {
		*f = faults{flaky: f.flaky, loses: f.loses, asked: f.asked}
		if loses := n.world.begin.loses; loses > 0 {
			f.flaky, f.loses = time.Now().Add(5*time.Minute), loses
		}
	})
	if err := state.UpdateHolds(n.state(), func(h *state.Holds) { *h = state.Holds{} }); err != nil {
		n.world.t.Error(err)
	}
	n.tidy()  // this wakes the agent, which must not race with the steps above
	n.start() // last: else it is by chance what an agent that starts finds of the above
}

// final is what the last commit says: it is a good one, and each node has something to change, so that there is something to tell.
func (w *world) final() content {
	last := maps.Clone(w.content)
	w.commits.Range(func(_, names any) bool { // what perch has once run of a control plane nobody else would run
		for _, pod := range pods[:2] {
			if names.(content)[pod] != "" && last[pod] == "" {
				last[pod] = "9"
			}
		}
		return true
	})
	var all []string // Pods that each node has
	for _, pod := range pods {
		if strings.Contains(last[pod], ":") {
			last[pod] = "9"
		}
		if last.on("n1")[pod] != "" {
			all = append(all, pod)
		}
	}
	last[all[w.begin.last%len(all)]] = "9"
	return last
}

// arrive waits until every node runs a commit.
func (w *world) arrive(commit string) {
	const bound = 3 * time.Hour
	retried := time.Now()
	undoEditsAt := time.Now().Add(time.Hour)
	for end := time.Now().Add(bound); w.broken() == ""; time.Sleep(10 * time.Second) {
		late := time.Until(end) < bound-15*time.Minute
		if len(w.paused) > 0 && late && w.answers() { // all nodes have seen the commit by then
			w.resume()
		}
		if time.Since(retried) > 15*time.Minute && slices.ContainsFunc(w.nodes, func(n *simNode) bool { return n.hasBlocked() }) {
			retried = time.Now() // an outage that ended as the commit was rolled back looks as if it had been to blame
			w.do(event{what: "retry", node: everywhere, a: 1})
			w.retryCommit(commit)
		}
		if time.Now().After(undoEditsAt) { // A failed repair by hand keeps a node degraded until its operator follows the warning.
			undoEditsAt = end
			for _, n := range w.nodes {
				n.undoKeptEdits()
			}
		}
		waits := ""
		for _, n := range w.nodes {
			if why := n.arrived(commit); why != "" {
				waits = n.name + " does not run the newest commit: " + why
			}
		}
		if waits == "" {
			return
		}
		if time.Now().After(end) {
			w.fault("arrives: after %s node %s", bound, waits)
		}
	}
}

// hasBlocked reports whether a node does not try the newest commit any more, or is refused it by others. That they had a reason to is seen as they do so.
func (n *simNode) hasBlocked() bool {
	stored, err := n.stores()
	if seen, err := state.ReadLastSync(n.state()); err == nil && seen != nil && seen.Outcome == lifecycle.Refused {
		return true
	}
	return err == nil && slices.ContainsFunc(stored.Rejected, func(r state.Rejection) bool {
		return maps.Equal(n.world.names(r.Commit).on(n.name), n.world.content.on(n.name))
	})
}

func (n *simNode) arrived(commit string) string {
	stored, err := n.stores()
	switch {
	case err != nil:
		return err.Error()
	case stored.InProgress != nil:
		return "a change is under way: " + string(stored.Phase())
	case stored.Confirmed == nil || stored.Confirmed.Commit != commit:
		return "it runs another one"
	}
	return ""
}

// check holds a node at rest against what it is to be.
func (n *simNode) check(last string) {
	w := n.world
	if stored, err := n.stores(); err == nil {
		n.learns(stored)
	}
	for _, pod := range pods {
		want := w.content.on(n.name)[pod]
		n.mutex.Lock()
		if found, is := n.found[pod]; is && want == "" {
			want = found
		}
		n.mutex.Unlock()
		manifest, err := n.kubelet.RunningManifest(pod + ".yaml")
		got := versionOf(manifest)
		if want == "" && slices.Contains(n.unsure, pod) {
			continue // what may be somebody else's stays
		}
		if got != want || want != "" && err != nil {
			w.fault("runs: node %s runs %s %q, want %q: %v", n.name, pod, got, want, err)
		}
	}
	if seen, err := state.ReadLastSync(n.state()); err != nil || seen == nil || seen.Error != "" || seen.Wait != nil || len(seen.Drift) > 0 {
		w.fault("status: all faults have ended, and node %s says %+v, %v", n.name, seen, err)
	}
	if n.isStandInInPlace() {
		w.fault("stand-in: all faults have ended, and node %s still runs the stand-in", n.name)
	}
	if left := n.listTemporaryFiles(); len(left) > 0 {
		w.fault("temporary: all faults have ended, and node %s still has %v", n.name, left)
	}
	if w.begin.hasSecret {
		n.checkNoPlaintextLeaked()
	}
	for _, digest := range n.mounts() {
		if !n.isWhole(digest) {
			w.fault("files: all faults have ended, and on node %s a Pod mounts folder %.12s, which is not there or not whole", n.name, digest)
		}
	}
	missing := cmp.Or(n.untold(last), n.unmirrored())
	for range 60 { // who had no time is told again after a quarter of an hour, and may have none for twenty minutes
		if missing == "" {
			return
		}
		time.Sleep(time.Minute)
		missing = cmp.Or(n.untold(last), n.unmirrored())
	}
	if missing != "" {
		w.fault("told: node %s is at rest, and %s", n.name, missing)
	}
}

// unmirrored says which Pod the API server shows as it was before an update in place; empty: none.
func (n *simNode) unmirrored() string {
	for _, pod := range pods {
		runs, _ := n.kubelet.RunningManifest(pod + ".yaml")
		if shown := n.kubelet.MirroredManifest(pod + ".yaml"); shown.Digest != runs.Digest && n.world.content.on(n.name)[pod] != "" {
			return "the API server shows " + versionOf(shown) + " of " + pod
		}
	}
	return ""
}

// freed sees that nobody keeps a rollout slot who is healthy: it would keep others from the next commit.
func (w *world) freed() {
	if !w.hasSlots() || w.broken() != "" {
		return
	}
	holder, err := "", error(nil)
	for range 30 { // what is flaky gets better, and who is not sure to hold one waits for that
		var seen fleet.Fleet
		seen, err = fleet.Inspect(w.ctx, w.fleet())
		holder = ""
		for _, slot := range seen.Slots {
			holder += slot.Holder
		}
		if err == nil && holder == "" {
			return
		}
		time.Sleep(time.Minute)
	}
	w.fault("freed: all faults have ended, and node %q keeps its slot: %v", holder, err)
}

// rests sees that nodes at which nothing happens ask Git no more often than they are to.
func (w *world) rests() {
	if w.begin.last%5 > 0 || w.broken() != "" {
		return
	}
	// A node is not at rest until its requested restart is over. If the restart fails, the node polls for a fix every minute.
	if slices.ContainsFunc(w.nodes, (*simNode).hasUnfinishedRestart) {
		time.Sleep(time.Hour)
	}
	before := map[*simNode]int{}
	for _, n := range w.nodes {
		n.inject(func(f *faults) { before[n] = f.polls })
	}
	time.Sleep(time.Hour)
	for _, n := range w.nodes {
		n.inject(func(f *faults) {
			if asked := f.polls - before[n]; asked > 8 || asked < 5 {
				w.fault("rests: node %s is at rest, and has asked Git %d times in an hour, not each 10 minutes", n.name, asked)
			}
		})
	}
}

func (n *simNode) hasUnfinishedRestart() bool {
	stored, _ := n.stores()
	isRestarting := stored.InProgress != nil && stored.InProgress.Kind == state.KindRestart
	return isRestarting || state.ReadRestartRequest(n.state()) != nil
}

// ranBefore is the revision to which an operator who names none wants to return; empty if that cannot be told. There is none if perch has only taken over
// Pods that ran beside its own: what it ran before lacks them.
func (n *simNode) ranBefore() string {
	stored, err := n.stores()
	n.mutex.Lock()
	defer n.mutex.Unlock()
	last := len(n.runs) - 1
	if nothing := render.Manifests(nil).Digest(); last > 0 && n.runs[last-1] == nothing || n.flew.From.Digest == nothing { // or only Pods that are none of perch's
		return ""
	}
	if err != nil || last < 1 || !n.moved || stored.Rejection(n.runs[last-1]) != nil || stored.Deferred.Has(n.runs[last-1]) || stored.Confirmed == nil || stored.Confirmed.Digest != n.runs[last] {
		return ""
	}
	for _, r := range stored.Records {
		earlier := n.world.names(r.Commit).on(n.name)
		for pod := range n.world.names(stored.Confirmed.Commit).on(n.name) {
			if r.Digest == n.runs[last-1] && n.world.begin.found && earlier[pod] == "" {
				return ""
			}
		}
	}
	return n.runs[last-1]
}

// returns has an operator roll back all nodes at once, which are healthy, and sees that each comes to run what it ran before.
func (w *world) returns() {
	targets := map[*simNode]string{}
	for _, n := range w.nodes {
		n.inject(func(f *faults) { f.awaited = nil })
		done, err := n.requestRollback()
		n.operate(done, err)
		if err == nil {
			targets[n] = done.Target.Digest
		}
		if before := n.ranBefore(); before != "" && err != nil {
			w.fault("returns: node %s ran revision %.12s before, and an operator hears: %v", n.name, before, err)
		}
		time.Sleep(apart)
	}
	waits := ""
	for range 90 {
		time.Sleep(10 * time.Second)
		waits = ""
		for n, target := range targets {
			if n.hasRejectedBadEdit(target) {
				continue
			}
			if stored, err := n.stores(); err != nil || (stored.InProgress != nil || stored.Confirmed.Digest != target) && !refused(n) && !n.keepsQuorum() {
				waits = n.name
			}
		}
		if waits == "" {
			return
		}
	}
	w.fault("returns: node %s does not come to run the revision before, as an operator wants", waits)
}

// keepsQuorum reports whether a node waits with its member of etcd, since another one has gone back to a revision without any.
func (n *simNode) keepsQuorum() bool {
	seen, err := state.ReadLastSync(n.state())
	return err == nil && seen != nil && seen.Wait != nil && seen.Wait.Check == lifecycle.CheckEtcd && slices.ContainsFunc(n.world.nodes, func(other *simNode) bool {
		runs, _ := other.kubelet.RunningManifest("etcd.yaml")
		return runs.Pod == nil
	})
}
