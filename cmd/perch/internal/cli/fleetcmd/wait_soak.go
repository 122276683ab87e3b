package fleetcmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// soak implements `perch fleet wait --soak`.
type soak struct {
	duration time.Duration
	// nodes holds what has been seen of each node since it began to run the commit.
	nodes map[string]*nodeSoak
}

type nodeSoak struct {
	// startedAt is when the node began to run the commit, and healthySince is when its soak last started.
	startedAt, healthySince time.Time
	// commit and runningSince are what the node published last.
	commit       string
	runningSince time.Time
}

// apply turns a success into a wait until every node has soaked.
func (s *soak) apply(f fleet.Fleet, result *WaitResult) {
	if s.duration == 0 {
		return
	}
	isRemaining := map[string]bool{}
	for _, m := range result.Remaining {
		isRemaining[m.Name] = true
	}
	previous := s.nodes
	s.nodes = map[string]*nodeSoak{}
	var soaking []WaitingNode
	for _, m := range slices.SortedFunc(slices.Values(f.Members), func(a, b fleet.Member) int { return rule.CompareNames(a.Name, b.Name) }) {
		if slices.Contains(f.Skipped, m.Name) {
			continue
		}
		if !m.WatchesPods {
			result.Unwatched = append(result.Unwatched, m.Name)
		}
		if isRemaining[m.Name] {
			continue
		}
		node := previous[m.Name]
		if node == nil {
			node = &nodeSoak{startedAt: m.RunningSince, commit: m.Commit}
		}
		s.nodes[m.Name] = node
		if reason := node.observe(f, m, s.duration); reason != "" {
			soaking = append(soaking, WaitingNode{Node: m.Name, Running: m.Commit, Reason: sanitize.Message(reason, maxReasonBytes)})
		}
	}
	for _, o := range f.Outsiders {
		if !slices.Contains(f.Skipped, o.Name) {
			result.Unwatched = append(result.Unwatched, o.Name)
		}
	}
	if result.Outcome == lifecycle.Confirmed && len(soaking) > 0 {
		result.Outcome = lifecycle.Held
		result.Waiting = soaking
	}
}

// observe returns the reason why the node has not soaked yet, or an empty string.
func (n *nodeSoak) observe(f fleet.Fleet, m fleet.Member, duration time.Duration) string {
	// A node restarts its own clock after a regression, and also for a later commit, which must not restart the soak.
	if m.Commit == n.commit && m.RunningSince.After(n.runningSince) && m.RunningSince.After(n.healthySince) {
		n.healthySince = m.RunningSince
	}
	if m.WatchingSince.After(n.healthySince) {
		n.healthySince = m.WatchingSince
	}
	n.commit = m.Commit
	n.runningSince = m.RunningSince
	if problem := n.findProblem(f, m); problem != "" {
		n.healthySince = f.Time
		return problem + "; its soak starts again afterward"
	}
	if end := n.healthySince.Add(duration); f.Time.Before(end) {
		return "soaking until " + end.UTC().Format(time.RFC3339)
	}
	return ""
}

// findProblem returns what interrupts a node's soak, or an empty string. A long soak outlasts the time in which a failure
// makes the commit suspect, so any Pod counts that began to fail under the commit, unless an operator has cleared it.
func (n *nodeSoak) findProblem(f fleet.Fleet, m fleet.Member) string {
	if !m.Ready {
		return "the node is not ready"
	}
	if m.IsAgentStopped {
		return "its agent is stopped, so nothing watches its Pods"
	}
	if m.Outcome == lifecycle.Degraded {
		return "the node is degraded"
	}
	for _, pod := range m.FailingPods {
		retry := f.Control.Retry
		isCleared := retry != nil && retry.Commit == m.Commit && retry.Time.After(pod.Since)
		if !pod.Since.Before(n.startedAt) && !isCleared {
			return fmt.Sprintf("Pod %s is failing: %s", pod.Pod, pod.Reason)
		}
	}
	return ""
}
