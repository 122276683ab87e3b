// Package commitstatus shows the result of a rollout on its commit in GitHub, GitLab, Gitea or Forgejo.
//
// A status is derived from the current state of the fleet, never from events, so any number of nodes can report and an
// agent can restart at any time. A [Reporter] follows the commits of an agent, and `perch fleet wait` follows one. Both
// turn a fleet.Verdict into a [Status] and pass it to a [Publisher], which writes it unless the host has a better one.
//
// Everyone who can read the repository sees its statuses. They contain only counts, node names, commit hashes, and the
// reasons that nodes also publish in notifications and on their Node objects.
package commitstatus

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// State is the state of a status, independent of the host. It is empty for a commit without a status.
type State string

// These are the states of a status.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
	// Canceled means that the commit has no result, because it was superseded or its observer gave up.
	Canceled State = "canceled"
)

// Status is the status of a commit in one cluster.
type Status struct {
	State       State
	Description string

	// hasStarted is true if a pending commit runs on at least one node.
	hasStarted bool
	// isRegression is true if a Pod began to fail after its node had confirmed the commit.
	isRegression bool
}

const (
	// maxNodeNameBytes leaves room for the reason in the shortest description.
	maxNodeNameBytes = 40
	maxNameBytes     = 255
)

// ClusterStatusName returns the name of a cluster's status, which GitHub and Gitea call its context.
func ClusterStatusName(cluster string) string { return "perch/" + cluster }

// nodeStatusName returns the name of the status of a node that reports for itself.
func nodeStatusName(cluster, node string) string {
	if cluster == "" {
		cluster = "node"
	}
	name := ClusterStatusName(cluster) + "/" + node
	if len(name) <= maxNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("-%x", sum[:4])
	return name[:maxNameBytes-len(suffix)] + suffix
}

var failureVerbs = map[lifecycle.Outcome]string{
	lifecycle.Refused:    "refused",
	lifecycle.RolledBack: "rolled back",
	lifecycle.Degraded:   "degraded",
	lifecycle.Held:       "rolling back",
}

// NewStatus returns the status that shows a verdict.
func NewStatus(v fleet.Verdict) Status {
	switch {
	case v.Failure != nil:
		reason := strings.ReplaceAll(v.Failure.Reason, "`perch status` on the node", "`perch status "+v.Failure.Node+"`")
		isRegression := v.Failure.Suspect != "" || v.Failure.IsLate
		return Status{State: Failure, Description: describeFailure(v) + ": " + reason, isRegression: isRegression}
	case v.Outcome == lifecycle.Confirmed && v.Ahead == v.Nodes:
		return Status{State: Success, Description: describeCount(v) + ", as part of a later commit" + describeExceptions(v)}
	case v.Outcome == lifecycle.Confirmed:
		return Status{State: Success, Description: describeCount(v) + describeExceptions(v)}
	}
	return Status{State: Pending, Description: describeCount(v) + describeWait(v), hasStarted: v.Running > 0}
}

// NewCanceledStatus returns the status of a commit that will get no result for the given reason.
func NewCanceledStatus(v fleet.Verdict, reason string) Status {
	return Status{State: Canceled, Description: reason + "; reached " + describeCount(v)}
}

// newSupersededStatus returns the status of a commit that was overtaken by head before it had reached all nodes.
func newSupersededStatus(v, head fleet.Verdict) Status {
	reason := "superseded by " + sanitize.ShortHash(head.Commit)
	if head.Failure != nil {
		reason += " (" + describeFailure(head) + ")"
	}
	return NewCanceledStatus(v, reason)
}

func describeFailure(v fleet.Verdict) string {
	verb := failureVerbs[v.Outcome]
	if v.Failure.IsSettings {
		verb = "agent settings failed"
	}
	return verb + " on " + sanitize.Message(v.Failure.Node, maxNodeNameBytes)
}

func describeCount(v fleet.Verdict) string {
	if v.Nodes == 1 {
		return fmt.Sprintf("%d of 1 node", v.Running)
	}
	return fmt.Sprintf("%d of %d nodes", v.Running, v.Nodes)
}

// describeExceptions returns a suffix that names the nodes for which a success does not hold, or only in part.
func describeExceptions(v fleet.Verdict) string {
	var broken, overridden []string
	for _, s := range v.Settings {
		if s.IsBroken() {
			broken = append(broken, s.Node)
		} else {
			overridden = append(overridden, s.Node)
		}
	}
	return describeNodes("not counted: ", slices.Concat(v.Uncounted, v.Skipped)) +
		describeNodes("agent settings of another commit fail: ", broken) + describeNodes("agent settings overridden: ", overridden)
}

// describeNodes returns a suffix with the first of some names, or an empty string if there are none.
func describeNodes(label string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	suffix := "; " + label + sanitize.Message(names[0], maxNodeNameBytes)
	if more := len(names) - 1; more > 0 {
		suffix += fmt.Sprintf(" and %d more", more)
	}
	return suffix
}

// describeWait returns a suffix that names a wait that can last for days. It omits the reasons of operators, which
// were not written for the readers of the repository.
func describeWait(v fleet.Verdict) string {
	isWaitingFor := func(checks ...string) bool {
		return slices.ContainsFunc(v.Remaining, func(m fleet.Member) bool { return slices.Contains(checks, m.WaitingFor) })
	}
	switch {
	case isWaitingFor(lifecycle.CheckHold, lifecycle.CheckPodHold):
		return "; held by an operator"
	case isWaitingFor(lifecycle.CheckWindow):
		return "; waiting for a maintenance window"
	case isWaitingFor(lifecycle.CheckPause):
		return "; paused by the fleet file"
	case len(v.Steps) == 1:
		return "; step " + v.Steps[0] + " comes first"
	case len(v.Steps) > 1:
		return fmt.Sprintf("; %d steps come first, starting with %s", len(v.Steps), v.Steps[0])
	case len(v.Remaining) == 0 && len(v.ListAwaitedSettings()) > 0:
		return describeNodes("agent settings not applied: ", lists.Map(v.ListAwaitedSettings(), func(s fleet.NodeSettings) string { return s.Node }))
	case len(v.Outsiders) > 0:
		return describeNodes("in no rollout group: ", lists.Map(v.Outsiders, func(o fleet.Outsider) string { return o.Name }))
	}
	return describeNodes("edited by hand: ", v.Drifted)
}
