package simulator

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/state"
)

// order is the intention of a team: all nodes run the step before any of them passes the barrier.
type order struct{ step, barrier string }

func (w *workflow) expectOrder(step, barrier string) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.orders = append(w.orders, order{step, barrier})
	w.barriers[barrier] = step
}

// forbid records why no node may begin a commit. An empty reason allows it again.
func (w *workflow) forbid(commit, reason string) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.forbidden[commit] = reason
}

func (w *workflow) findProhibition(commit string) string {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.forbidden[commit]
}

// checkRoute checks that a change which a node begins neither replays a step nor leads away from the head. The order of
// the steps is checked by checkUpgradeStep.
func (n *simNode) checkRoute(change state.Transaction) {
	w := n.world.workflow.Load()
	if w == nil {
		return
	}
	from, to := change.From.Commit, change.To.Commit
	if reason := w.findProhibition(to); reason != "" {
		w.fault("route: node %s begins commit %.12s, which is %s", n.name, to, reason)
	}
	if from != "" && !w.git.IsDescendant(to, from) && !n.containsContentOf(to, from) {
		w.fault("behind itself: node %s goes from commit %.12s to %.12s, which lacks it", n.name, from, to)
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	// The guards allow one minor version at a time, so a node may need an old step to get to the next.
	isNeeded := w.minorOf(to) > w.minorOf(from)
	for _, o := range w.orders {
		isAtStep := w.git.IsDescendant(to, o.step) && !w.git.IsDescendant(to, o.barrier)
		if isAtStep && !isNeeded && n.haveOthersPassed(o.barrier) {
			w.fault("behind the cluster: node %s begins commit %.12s, although the others have passed the barrier %.12s", n.name, to, o.barrier)
		}
	}
}

// containsContentOf reports whether the history of a commit has the manifests that another commit gives this node.
func (n *simNode) containsContentOf(commit, other string) (found bool) {
	w := n.world
	w.commits.Range(func(hash, _ any) bool {
		found = n.getsTheSame(hash.(string), w.names(other)) && w.git.IsDescendant(commit, hash.(string))
		return !found
	})
	return found
}

// haveOthersPassed reports whether both other nodes have published a commit that contains a barrier.
func (n *simNode) haveOthersPassed(barrier string) bool {
	w := n.world
	return !slices.ContainsFunc(w.nodes, func(other *simNode) bool {
		return other != n && !w.git.IsDescendant(w.cluster.Label(fakes.NodesPath+"/"+other.name, fleet.LabelCommit), barrier)
	})
}

// checkFailureNames checks that the fleet reports the newest commit as failed, and names the barrier to cancel.
func (w *workflow) checkFailureNames(barrier string) {
	f, err := fleet.Inspect(w.ctx, w.fleet())
	verdict := fleet.JudgeCommit(f, w.newest, func(string) bool { return false })
	if err != nil || verdict.Failure == nil || !strings.Contains(verdict.Failure.Reason, "Cancel-Barrier: "+barrier[:12]) {
		w.fault("named: the newest commit is out of reach, but its failure is %+v, %v", verdict.Failure, err)
	}
}

// checkWarning checks that a node has a warning with the given text.
func (w *workflow) checkWarning(text string) {
	time.Sleep(time.Second)
	for _, n := range w.nodes {
		last, _ := state.ReadLastSync(n.state())
		if last != nil && slices.ContainsFunc(last.Warnings, func(warning state.Warning) bool { return strings.Contains(warning.Message, text) }) {
			return
		}
	}
	w.fault("silent: no node has a warning with %q", text)
}

// isPromotionOf reports whether a commit is a promotion, or has the files of one, whose branch has continued with another commit.
func (w *world) isPromotionOf(commit, later string) (found bool) {
	if team := w.workflow.Load(); team != nil {
		team.mutex.Lock()
		defer team.mutex.Unlock()
		found = slices.ContainsFunc(team.promoted, func(tip string) bool {
			return maps.Equal(w.names(tip), w.names(commit)) && w.git.IsDescendant(later, tip)
		})
	}
	return found
}
