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

	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/rollout"
)

// memory is what an observer has seen a node remember. The node forgets nothing of it but by an operator's word.
type memory struct {
	failed    map[string]bool              // the revisions that it has blocked, unless an operator wants them to be tried again
	pardoned  map[string]time.Time         // when he wanted that; of "" all of them
	put       map[string]history.Rejection // the revisions that it backs off from, as they were at first
	hopeless  map[string]bool              // the changes with which the node was unhealthy, and with what was before, too, if there was anything
	called    map[string]bool              // the changes that an operator has ended, or etcd
	last      history.Record
	returned  time.Time              // since when it returns from a change
	left      map[string][]time.Time // when it began to return from a revision, each time
	flew      history.Transaction    // the change that was under way last
	ran       map[string]bool        // the commits that it was confirmed to run
	runs      []string               // the revisions that it was confirmed to run, each once in a row
	manifests atomic.Int64           // that perch has changed
	began     int64                  // as many when it came to run the last of runs
	moved     bool                   // for that one it had changed some
	begun     string                 // the commit of Git that it has begun last
}

func newMemory() memory {
	return memory{failed: map[string]bool{}, pardoned: map[string]time.Time{}, put: map[string]history.Rejection{}, hopeless: map[string]bool{}, called: map[string]bool{}, ran: map[string]bool{}, left: map[string][]time.Time{}}
}

// learns takes down what a node has stored, and that what a confirmed commit names is perch's from then on.
func (n *simNode) learns(state history.State) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.recalls(state)
	for _, r := range state.Rejected {
		if !r.RejectedAt.After(n.pardoned[r.Digest]) || !r.RejectedAt.After(n.pardoned[""]) {
			continue
		}
		if !n.failed[r.Digest] {
			n.blames(state, r)
		}
		n.failed[r.Digest] = true
	}
	for _, d := range state.Deferred {
		before, again := n.put[d.Digest]
		if wait := d.Until.Sub(d.RejectedAt); again && d.RejectedAt.After(before.RejectedAt) && wait <= before.Until.Sub(before.RejectedAt) && wait < 6*time.Hour {
			n.world.fault("deferred: node %s backs off from revision %s for %s, and did so for as long before", n.name, d.Short(), wait)
		}
		if !again || d.RejectedAt.After(before.RejectedAt) {
			n.put[d.Digest] = d
		}
	}
	if inProgress := state.InProgress; inProgress != nil && inProgress.Stuck != "" {
		n.hopeless[inProgress.To.Digest+inProgress.Started.String()] = true
	}
	if inProgress := state.InProgress; inProgress == nil || !inProgress.RolledBack() {
		n.returned = time.Time{}
	} else {
		if n.returned.IsZero() {
			n.returned = time.Now()
		}
		if left := n.left[inProgress.To.Digest]; !slices.Contains(left, inProgress.Back.Time) {
			n.left[inProgress.To.Digest] = append(left, inProgress.Back.Time)
		}
		key := inProgress.To.Digest + inProgress.Started.String()
		n.hopeless[key], n.called[key] = inProgress.Problem() != "", inProgress.Back.Asked
	}
	if state.Confirmed == nil {
		return
	}
	n.ran[state.Confirmed.Commit] = true
	if last := len(n.runs) - 1; last < 0 || n.runs[last] != state.Confirmed.Digest {
		n.runs = append(n.runs, state.Confirmed.Digest)
		changed := n.manifests.Load()
		n.moved, n.began = changed != n.began, changed
		if n.last.Trigger.Kind == history.ByRollback && n.last.Outcome == history.Confirmed {
			n.findsAgain(state.Confirmed.Digest)
		}
	}
	asked := false // by an operator, who makes nothing perch's that was not
	for _, r := range slices.Backward(state.Records) {
		if r.Outcome == history.Confirmed {
			asked = r.Commit == state.Confirmed.Commit && r.Trigger.Kind == history.ByRollback
			break
		}
	}
	for _, pod := range pods { // a rollback to before Git named a Pod that was found leaves that to its owner again
		if _, found := n.found[pod]; asked && !found && n.wasThere(pod) && n.world.names(state.Confirmed.Commit)[pod] == "" {
			n.doubts(pod)
		}
	}
	if asked && state.Confirmed.Commit == n.world.git.Newest() { // Git names it, too, which counts from the next poll on
		asked = false
		n.doubts(slices.Collect(maps.Keys(n.found))...)
	}
	for pod, version := range n.world.names(state.Confirmed.Commit) {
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
	store, err := history.View(n.state())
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
func (n *simNode) recalls(state history.State) {
	same := func(r history.Record) bool { return r.Digest == n.last.Digest && r.Started.Equal(n.last.Started) }
	if n.last.Digest != "" && !slices.ContainsFunc(state.Records, same) {
		n.world.fault("remembered: node %s has forgotten what became of revision %s", n.name, n.last.Short())
	}
	if last := len(state.Records) - 1; last >= 0 && !same(state.Records[last]) {
		n.last = state.Records[last]
		n.proves(n.last)
	}
	if state.InProgress != nil {
		n.flew = *state.InProgress
	}
	runs := func(digest string) bool {
		return state.Confirmed != nil && state.Confirmed.Digest == digest || n.last.Digest == digest && (n.last.Outcome == history.Confirmed || n.last.Outcome == history.Healed)
	}
	for digest := range n.failed {
		if state.Rejection(digest) != nil {
			continue
		}
		if !runs(digest) && n.pardoned[digest].IsZero() && n.pardoned[""].IsZero() {
			n.world.fault("remembered: node %s has forgotten that it has blocked revision %.12s", n.name, digest)
		}
		delete(n.failed, digest)
	}
	for digest := range n.put {
		if state.Deferred.Has(digest) {
			continue
		}
		asked := n.flew.To.Digest == digest && n.flew.Back != nil && n.flew.Back.Asked // by an operator, and nothing stands against it since
		if !runs(digest) && !asked && state.Rejection(digest) == nil && n.pardoned[digest].IsZero() && n.pardoned[""].IsZero() {
			n.world.fault("remembered: node %s has forgotten that it backs off from revision %.12s", n.name, digest)
		}
		delete(n.put, digest)
	}
}

// proves sees that a revision which is confirmed runs, with all that it has changed.
func (n *simNode) proves(change history.Record) {
	if change.Outcome != history.Confirmed || !change.Started.Equal(n.flew.Started) {
		return
	}
	for _, pod := range pods {
		if runs, _ := n.kubelet.Runs(pod + ".yaml"); runs.Pod != nil && runs.Stamp.Attempt > n.flew.Attempt && strings.HasSuffix(versionOf(runs), ":bad") {
			n.world.fault("proved: node %s confirms revision %s, whose Pod %s is unhealthy", n.name, change.Short(), pod)
		}
	}
}

// blames sees that a revision which is blocked is to blame: it is unhealthy, and what was before it is not.
func (n *simNode) blames(state history.State, r history.Rejection) {
	inProgress := state.InProgress
	if inProgress != nil && inProgress.To.Digest == r.Digest && inProgress.Problem() != "" || n.last.Digest == r.Digest && n.hopeless[r.Digest+n.last.Started.String()] {
		n.world.fault("blamed: node %s blocks revision %s, and was unhealthy with what it ran before, too", n.name, r.Short())
	}
	tried := n.last
	for _, record := range state.Records { // an operator may have wanted another one before the way back had ended
		if record.Digest == r.Digest {
			tried = record
		}
	}
	if broken := n.kubelet.BrokenUntil().After(tried.Started); len(n.world.nodes) == 1 && !broken && !n.world.names(r.Commit).on(n.name).bad() {
		n.world.fault("blamed: node %s blocks revision %s, which is good: %s", n.name, r.Short(), r.Reason)
	}
}

// again sees that a revision which was rolled back is not tried again at once, whatever the node makes of it.
func (n *simNode) again(state history.State) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	next := state.InProgress
	for _, r := range slices.Backward(state.Records) {
		if r.Digest != next.To.Digest {
			continue
		}
		pardoned := !n.pardoned[""].IsZero() || !n.pardoned[r.Digest].IsZero() || n.called[r.Digest+r.Started.String()]
		if r.Outcome == string(rollout.RolledBack) && !pardoned && next.Started.Sub(r.Ended) < 9*time.Minute {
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
	next, err := history.View(n.state())
	if err != nil {
		n.world.fault("state: what an agent has left cannot be read: %v", err)
		return
	}
	this, that := known(p.agent.History), known(next)
	if this != that {
		n.world.fault("durable: the agent of node %s knows %s, and would it die now the next one knew %s", n.name, this, that)
	}
}

func known(store *history.Store) string {
	state := store.State()
	state.APIVersion, state.Kind = "", ""
	text, _ := json.Marshal([]any{state, store.Own()})
	return string(text)
}
