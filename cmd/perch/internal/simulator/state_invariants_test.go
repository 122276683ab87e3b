package simulator

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// memory is what an observer has seen a node remember. The node forgets nothing of it but by an operator's word.
type memory struct {
	failed   map[string]bool            // the revisions that it has blocked, unless an operator wants them to be tried again
	pardoned map[string]time.Time       // when he wanted that; of "" all of them
	put      map[string]state.Rejection // the revisions that it backs off from, as they were at first
	hopeless map[string]bool            // the changes with which the node was unhealthy, and with what was before, too, if there was anything
	called   map[string]bool            // the changes that an operator has ended, or etcd
	// wasPostponed holds the degraded rollbacks that only waited for an image or for etcd. Their restored Pods had recovered.
	wasPostponed map[string]bool
	last         state.Record
	returned     time.Time              // since when it returns from a change
	left         map[string][]time.Time // when it began to return from a revision, each time
	flew         state.Transaction      // the change that was under way last
	ran          map[string]bool        // the commits that it was confirmed to run
	runs         []string               // the revisions that it was confirmed to run, each once in a row
	manifests    atomic.Int64           // that perch has changed
	began        int64                  // as many when it came to run the last of runs
	moved        bool                   // for that one it had changed some
	begun        string                 // the commit of Git that it has begun last
}

func newMemory() memory {
	return memory{failed: map[string]bool{}, pardoned: map[string]time.Time{}, put: map[string]state.Rejection{}, hopeless: map[string]bool{}, wasPostponed: map[string]bool{}, called: map[string]bool{}, ran: map[string]bool{}, left: map[string][]time.Time{}}
}

// learns takes down what a node has stored, and that what a confirmed commit names is perch's from then on.
func (n *simNode) learns(stored state.State) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.recalls(stored)
	for _, r := range stored.Rejected {
		if !r.RejectedAt.After(n.pardoned[r.Digest]) || !r.RejectedAt.After(n.pardoned[""]) {
			continue
		}
		if r.Rehearsed {
			n.checkRehearsalBlock(r)
			continue
		}
		if !n.failed[r.Digest] {
			n.blames(stored, r)
		}
		n.failed[r.Digest] = true
	}
	for _, d := range stored.Deferred {
		before, again := n.put[d.Digest]
		if wait := d.Until.Sub(d.RejectedAt); again && d.RejectedAt.After(before.RejectedAt) && wait <= before.Until.Sub(before.RejectedAt) && wait < 6*time.Hour {
			n.world.fault("deferred: node %s backs off from revision %s for %s, and did so for as long before", n.name, d.Short(), wait)
		}
		if !again || d.RejectedAt.After(before.RejectedAt) {
			n.put[d.Digest] = d
		}
	}
	if inProgress := stored.InProgress; inProgress != nil && inProgress.StuckReason != "" {
		n.hopeless[inProgress.To.Digest+inProgress.Started.String()] = true
	}
	if inProgress := stored.InProgress; inProgress == nil || !inProgress.IsRollingBack() {
		n.returned = time.Time{}
	} else {
		if n.returned.IsZero() {
			n.returned = time.Now()
		}
		if left := n.left[inProgress.To.Digest]; !slices.Contains(left, inProgress.Rollback.Time) {
			n.left[inProgress.To.Digest] = append(left, inProgress.Rollback.Time)
		}
		key := inProgress.To.Digest + inProgress.Started.String()
		n.hopeless[key], n.called[key] = inProgress.Problem() != "", inProgress.Rollback.Blameless
		n.wasPostponed[key] = inProgress.IsPostponed()
	}
	if stored.Confirmed == nil {
		return
	}
	n.ran[stored.Confirmed.Commit] = true
	if last := len(n.runs) - 1; last < 0 || n.runs[last] != stored.Confirmed.Digest {
		n.runs = append(n.runs, stored.Confirmed.Digest)
		changed := n.manifests.Load()
		n.moved, n.began = changed != n.began, changed
		if n.last.Trigger.Kind == state.TriggerRollback && n.last.Outcome == lifecycle.Confirmed {
			n.findsAgain(stored.Confirmed.Digest)
		}
	}
	asked := false // by an operator, who makes nothing perch's that was not
	for _, r := range slices.Backward(stored.Records) {
		if r.Outcome == lifecycle.Confirmed {
			asked = r.Commit == stored.Confirmed.Commit && r.Trigger.Kind == state.TriggerRollback
			break
		}
	}
	// Once perch has dropped files from its list of those that it found, any file may be one of them.
	hasDroppedFoundFiles := n.world.begin.limits.State.FoundFiles > 0 && stored.Facts.FoundUnknown > 0
	for _, pod := range pods { // a rollback to before Git named a Pod that was found leaves that to its owner again
		if _, found := n.found[pod]; asked && !found && (n.wasThere(pod) || hasDroppedFoundFiles) && n.world.names(stored.Confirmed.Commit)[pod] == "" {
			n.doubts(pod)
		}
	}
	if asked && stored.Confirmed.Commit == n.world.git.AcceptableHead() { // Git names it, too, which counts from the next poll on
		asked = false
		n.doubts(slices.Collect(maps.Keys(n.found))...)
	}
	for pod, version := range n.world.names(stored.Confirmed.Commit) {
		if _, found := n.found[pod]; found && asked {
			n.found[pod] = version
			continue
		}
		delete(n.found, pod)
	}
}

// doubts notes that nobody can tell whose some Pods are, if they are in the folder now.
func (n *simNode) doubts(pods ...string) {
	for _, pod := range pods {
		if _, err := os.Stat(filepath.Join(n.folder(), pod+".yaml")); err == nil && !slices.Contains(n.unsure, pod) {
			n.unsure = append(n.unsure, pod)
		}
	}
}

// findsAgain notes that an operator has brought back Pods as perch had found them: by themselves, or beside those of a commit.
func (n *simNode) findsAgain(digest string) {
	store, err := state.OpenReadOnly(n.state())
	if err != nil {
		n.world.t.Error(err)
		return
	}
	revision, err := store.Load(digest)
	if err != nil {
		n.world.fault("kept: node %s is confirmed to run what it has not kept: %v", n.name, err)
	}
	for _, manifest := range revision.Manifests {
		if _, found := n.found[manifest.Name]; found {
			n.found[manifest.Name] = versionOf(manifest)
		}
	}
}

// recalls sees that nothing is gone from what a node has stored before.
func (n *simNode) recalls(stored state.State) {
	same := func(r state.Record) bool { return r.Digest == n.last.Digest && r.Started.Equal(n.last.Started) }
	if n.last.Digest != "" && !slices.ContainsFunc(stored.Records, same) {
		n.world.fault("remembered: node %s has forgotten what became of revision %s", n.name, n.last.Short())
	}
	if last := len(stored.Records) - 1; last >= 0 && !same(stored.Records[last]) {
		n.last = stored.Records[last]
		n.proves(n.last)
	}
	if stored.InProgress != nil {
		n.flew = *stored.InProgress
	}
	runs := func(digest string) bool {
		return stored.Confirmed != nil && stored.Confirmed.Digest == digest || n.last.Digest == digest && (n.last.Outcome == lifecycle.Confirmed || n.last.Outcome == lifecycle.Healed)
	}
	for digest := range n.failed {
		if stored.Rejection(digest) != nil {
			continue
		}
		if !runs(digest) && n.pardoned[digest].IsZero() && n.pardoned[""].IsZero() {
			n.world.fault("remembered: node %s has forgotten that it has blocked revision %.12s", n.name, digest)
		}
		delete(n.failed, digest)
	}
	for digest := range n.put {
		if stored.Deferred.Has(digest) {
			continue
		}
		asked := n.flew.To.Digest == digest && n.flew.Rollback != nil && n.flew.Rollback.Blameless // by an operator, and nothing stands against it since
		if !runs(digest) && !asked && stored.Rejection(digest) == nil && n.pardoned[digest].IsZero() && n.pardoned[""].IsZero() {
			n.world.fault("remembered: node %s has forgotten that it backs off from revision %.12s", n.name, digest)
		}
		delete(n.put, digest)
	}
}

// proves sees that a revision which is confirmed runs, with all that it has changed.
func (n *simNode) proves(change state.Record) {
	if change.Outcome != lifecycle.Confirmed || !change.Started.Equal(n.flew.Started) {
		return
	}
	for _, pod := range pods {
		if runs, _ := n.kubelet.RunningManifest(pod + ".yaml"); runs.Pod != nil && runs.Stamp.Attempt > n.flew.Attempt && strings.HasSuffix(versionOf(runs), ":bad") {
			n.world.fault("proved: node %s confirms revision %s, whose Pod %s is unhealthy", n.name, change.Short(), pod)
		}
	}
}

// blames sees that a revision which is blocked is to blame: it is unhealthy, and what was before it is not.
func (n *simNode) blames(stored state.State, r state.Rejection) {
	inProgress := stored.InProgress
	key := r.Digest + n.last.Started.String()
	stayedUnhealthy := n.last.Digest == r.Digest && n.hopeless[key] && !n.wasPostponed[key]
	if inProgress != nil && inProgress.To.Digest == r.Digest && inProgress.Problem() != "" || stayedUnhealthy {
		n.world.fault("blamed: node %s blocks revision %s, and was unhealthy with what it ran before, too", n.name, r.Short())
	}
	tried := n.last
	for _, record := range stored.Records { // an operator may have wanted another one before the way back had ended
		if record.Digest == r.Digest {
			tried = record
		}
	}
	if broken := n.kubelet.BrokenUntil().After(tried.Started); len(n.world.nodes) == 1 && !broken && !n.world.names(r.Commit).on(n.name).bad() && !starves(n.world.names(r.Commit)["kube-apiserver"]) {
		n.world.fault("blamed: node %s blocks revision %s, which is good: %s", n.name, r.Short(), r.Reason)
	}
}

// again sees that a revision which was rolled back is not tried again at once, whatever the node makes of it.
func (n *simNode) again(stored state.State) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	next := stored.InProgress
	for _, r := range slices.Backward(stored.Records) {
		if r.Digest != next.To.Digest {
			continue
		}
		pardoned := !n.pardoned[""].IsZero() || !n.pardoned[r.Digest].IsZero() || n.called[r.Digest+r.Started.String()]
		if r.Outcome == lifecycle.RolledBack && !pardoned && next.Started.Sub(r.Ended) < 9*time.Minute {
			n.world.fault("again: node %s begins revision %s, which it has rolled back %s ago", n.name, r.Short(), next.Started.Sub(r.Ended))
		}
		return
	}
}

// pardon has the node try again what it has blocked: one revision, or all.
func (n *simNode) pardon(digest string) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if digest == "" {
		clear(n.failed)
	}
	delete(n.failed, digest)
	if time.Now().After(n.pardoned[digest]) { // else the clock has jumped, which is not to be forgotten
		n.pardoned[digest] = time.Now()
	}
}

// bequeaths sees that the next agent knows all that this one knows, should it die at this moment.
func (p *process) bequeaths() {
	n := p.node
	if p.unsure {
		return
	}
	next, err := state.OpenReadOnly(n.state())
	if err != nil {
		n.world.fault("state: what an agent has left cannot be read: %v", err)
		return
	}
	this, that := known(p.store()), known(next)
	if this != that {
		n.world.fault("durable: the agent of node %s knows %s, and would it die now the next one knew %s", n.name, this, that)
	}
}

func known(store *state.Store) string {
	stored := store.State()
	stored.APIVersion, stored.Kind = "", ""
	stored.Delays = stored.Delays.Replace(state.DelayFleet, nil) // The next agent asks the fleet again.
	text, _ := json.Marshal([]any{stored, store.Ownership()})    //nolint:errchkjson // The values were read from JSON.
	return string(text)
}
