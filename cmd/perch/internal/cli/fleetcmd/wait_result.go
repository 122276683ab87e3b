package fleetcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const (
	// maxReasonBytes limits the length of one node's reason.
	maxReasonBytes = 500
	// maxWaitingNodes limits the number of nodes that the text output lists after a timeout.
	maxWaitingNodes = 10

	driftReason = "a manual edit still differs from Git; there, `perch plan` shows the edit, and `perch sync --repair-drift` undoes it"
)

// WaitResult is the output of `perch fleet wait`.
type WaitResult struct {
	fleet.Verdict
	Cluster fleet.Identity `json:"cluster,omitzero"`
	// LastChange is the earlier commit that the nodes report instead, because Commit does not change their cluster.
	LastChange string `json:"lastChange,omitempty"`
	TimedOut   bool   `json:"timedOut"`
	// Waiting lists the nodes that run neither the commit nor a descendant, or lack its agent settings. Changing nodes come
	// first, and the others follow in rollout order, with those in no group last. Once there are none, it lists the
	// nodes that have yet to finish --soak.
	Waiting []WaitingNode `json:"waiting"`
	// Unwatched lists, with --soak, the nodes whose agents do not check their Pods between changes.
	Unwatched []string `json:"unwatched,omitempty"`
	// Unseen lists the hosts that were not waited for, apart from those in Uncounted and Skipped; see fleet.Fleet.
	Unseen []string `json:"unseen,omitempty"`

	// isStalled is true if waiting would not help, because only hosts without a Node and nodes that keep a manual edit remain.
	isStalled bool
	// canReadStatus is true if `perch status NODE` can reach the node of the failure.
	canReadStatus bool
	// hasOverride is true if the status of that node has an override that the failure lacks.
	hasOverride bool
}

// WaitingNode is a node that does not run the awaited commit yet.
type WaitingNode struct {
	Node string `json:"node"`
	// Running is the commit that the node runs.
	Running string `json:"running,omitempty"`
	Reason  string `json:"reason"`
}

// newWaitResult adds the reasons of the remaining nodes to a verdict. isMissing reports whether the clone lacks a commit.
func newWaitResult(f fleet.Fleet, verdict fleet.Verdict, isMissing func(commit string) bool) *WaitResult {
	remaining := map[string]bool{}
	for _, m := range verdict.Remaining {
		remaining[m.Name] = true
	}
	var changing, others []WaitingNode
	for _, group := range fleetview.NewReport(f).Groups {
		for _, node := range group.Nodes {
			if !remaining[node.Name] {
				continue
			}
			reason := sanitize.Message(explainRemainingNode(node, verdict.Commit, isMissing), maxMessageBytes)
			waiting := WaitingNode{Node: node.Name, Running: node.Running, Reason: reason}
			if node.Slot != nil {
				changing = append(changing, waiting)
			} else {
				others = append(others, waiting)
			}
		}
	}
	result := &WaitResult{Verdict: verdict, Cluster: f.Identity}
	result.Unseen = slices.DeleteFunc(slices.Clone(f.Unseen), f.HasOutsider)
	stalledCount := 0
	for _, m := range f.Members {
		if verdict.Failure != nil && verdict.Failure.Node == m.Name {
			result.canReadStatus = f.CanReadStatus(m)
			result.hasOverride = m.Blocked != nil && m.Blocked.Rehearsed && !m.Blocked.Replaced && m.Blocked.Time.Equal(verdict.Failure.Time)
		}
		if slices.Contains(verdict.Drifted, m.Name) {
			others = append(others, WaitingNode{Node: m.Name, Running: m.Commit, Reason: driftReason})
			if isRepairing := m.WaitingFor != "" || rule.FindHeldSlot(m.Name, f.Slots) != nil; !isRepairing {
				stalledCount++
			}
		}
		if slices.Contains(verdict.Recovering, m.Name) && !remaining[m.Name] {
			changing = append(changing, WaitingNode{Node: m.Name, Running: m.Commit, Reason: "a Pod that was failing has not been ready for long enough yet"})
		}
	}
	others = append(others, listAwaitedSettings(f, verdict)...)
	for _, o := range verdict.Outsiders {
		others = append(others, WaitingNode{Node: o.Name, Running: o.Commit, Reason: explainOutsider(o)})
		if !o.HasNode {
			stalledCount++
		}
	}
	result.Waiting = append([]WaitingNode{}, slices.Concat(changing, others)...)
	result.isStalled = verdict.Failure == nil && stalledCount > 0 && stalledCount == len(result.Waiting)
	return result
}

// explainRemainingNode returns the reason why a node does not count as running a commit.
func explainRemainingNode(node fleetview.Node, commit string, isMissing func(string) bool) string {
	switch {
	case node.Slot != nil && node.Outcome != lifecycle.Degraded:
		return "applying commit " + sanitize.ShortHash(node.Slot.Commit)
	case node.State == fleetview.StateRefused || node.Outcome == lifecycle.Degraded:
		return cmp.Or(node.Reason, node.Message, string(node.Outcome))
	case node.Target == commit || node.Target != node.Running:
		return cmp.Or(node.Reason, "about to apply commit "+sanitize.ShortHash(node.Target))
	}
	reason := "runs commit " + sanitize.ShortHash(node.Running)
	if isMissing(node.Running) {
		reason += ", which is not in this clone; if it is a later commit, run `git fetch` or pass --fetch"
	} else {
		reason += " and has not fetched commit " + sanitize.ShortHash(commit)
	}
	if !node.Ready {
		reason += "; the node is not ready"
	}
	return reason
}

func (r *WaitResult) describeCommit() string {
	if r.LastChange != "" {
		return fmt.Sprintf("commit %.12s (the last change to this cluster as of %.12s)", r.LastChange, r.Commit)
	}
	return "commit " + sanitize.ShortHash(r.Commit)
}

func (r *WaitResult) describeCount() string {
	return fmt.Sprintf("%d of %s", r.Running, english.Plural(r.Nodes, "node", ""))
}

func (r *WaitResult) describeSteps() string {
	return "barriers require " + english.Plural(len(r.Steps), "step", "") + " first: " + strings.Join(r.Steps, ", ")
}

// describeProgress returns one line with the count and the first node that remains.
func (r *WaitResult) describeProgress() string {
	if r.Failure != nil {
		return r.describeCommit() + " is being rolled back on node " + r.Failure.Node + "; waiting for the result"
	}
	line := r.describeCommit() + ": " + r.describeCount()
	if len(r.Steps) > 0 {
		line += "; " + r.describeSteps()
	}
	if len(r.Waiting) > 0 {
		line += "; " + r.Waiting[0].Node + ": " + r.Waiting[0].Reason
	}
	return line
}

func (r *WaitResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	for _, line := range append(r.formatLines(), "cluster: "+r.Cluster.Summarize()) {
		printLine(w, line)
	}
	return w.Err
}

func (r *WaitResult) formatLines() []string {
	if r.Failure != nil && r.Failure.IsSettings {
		return r.formatSettingsFailure()
	}
	commit := r.describeCommit()
	if failure := r.Failure; failure != nil && failure.Suspect != "" {
		return []string{
			commit + " is suspect on node " + failure.Node + ": " + failure.Reason,
			fmt.Sprintf("push a fix or %s, or run `perch retry --fleet --reason …` if that commit is not the cause",
				failure.Culprits.FormatRevert(failure.Suspect)),
		}
	}
	if failure := r.Failure; failure != nil {
		verbs := map[lifecycle.Outcome]string{
			lifecycle.Refused:    " was refused on node %s: %s",
			lifecycle.RolledBack: " was rolled back on node %s: %s",
			lifecycle.Degraded:   " has left node %s degraded: %s",
			lifecycle.Held:       " has failed on node %s, whose rollback has not ended yet: %s",
		}
		lines := []string{commit + fmt.Sprintf(verbs[r.Outcome], failure.Node, failure.Reason)}
		if r.TimedOut {
			lines[0] = "timed out: " + lines[0]
		}
		if failure.HasLeft {
			return append(lines, "that node has left the fleet; push a fix, or run `perch retry --fleet --reason …` if the commit is not the cause")
		}
		if r.Outcome == lifecycle.RolledBack && slices.Contains(r.Failing, failure.Node) {
			lines = append(lines, "a Pod is still failing on that node")
		}
		if !failure.RetryAfter.IsZero() {
			lines = append(lines, "the commit may not be the cause; unless it is superseded, the node retries it after "+failure.RetryAfter.UTC().Format(time.RFC3339))
		}
		for line := range strings.Lines(sanitize.TruncateMiddle(failure.Details, maxMessageBytes)) {
			lines = append(lines, "  "+line)
		}
		advice := "run `perch status` or `perch history` on that node for details"
		if r.canReadStatus {
			advice = fmt.Sprintf("run `perch status %s` or `perch history %[1]s` for details", failure.Node)
		}
		if r.hasOverride {
			advice += "; the status has the override for a deliberate change"
		}
		return append(lines, advice)
	}
	if r.Ahead > 0 {
		commit += " or a descendant"
	}
	lines := []string{commit + " runs on " + r.describeCount()}
	if r.TimedOut {
		lines[0] = "timed out: " + lines[0]
	}
	if len(r.Steps) > 0 {
		lines = append(lines, r.describeSteps())
	}
	for _, node := range r.Waiting[:min(len(r.Waiting), maxWaitingNodes)] {
		lines = append(lines, "  "+node.Node+": "+node.Reason)
	}
	if omitted := len(r.Waiting) - maxWaitingNodes; omitted > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more; run `perch fleet status` to list them", omitted))
	}
	if len(r.Failing) > 0 {
		lines = append(lines, "a Pod is failing on "+listNodes(r.Failing)+"; run `perch fleet status` for details")
	}
	lines = append(lines, r.formatSettingsNotes()...)
	if names := r.listSkippable(); len(names) > 0 {
		lines = append(lines, "to succeed without "+listNodes(names)+", add `"+formatSkipFlag(names)+"`")
	}
	if len(r.Skipped) > 0 {
		lines = append(lines, "skipped, and not checked: "+listNodes(r.Skipped))
	}
	if len(r.Unwatched) > 0 {
		lines = append(lines, "the soak cannot see the Pods on "+listNodes(r.Unwatched)+", where perch is too old, has no health checks or rollout slots, or runs from a timer")
	}
	for _, node := range r.Uncounted {
		lines = append(lines, "control plane node "+node+" was not counted, because it is in no rollout group; run `perch status "+node+"` to see its commit")
	}
	if len(r.Unseen) > 0 {
		lines = append(lines, "not waited for: "+describeUnseenHosts(r.Unseen, "perch status"))
	}
	if len(r.Untested) > 0 {
		lines = append(lines, "the change proceeded without a finished rehearsal on "+listNodes(r.Untested)+
			"; run `perch history "+r.Untested[0]+"` for the reason")
	}
	return lines
}

// listSkippable returns the remaining nodes that the rollout will not reach by itself.
func (r *WaitResult) listSkippable() []string {
	return slices.Concat(r.Drifted, lists.Map(r.Outsiders, func(o fleet.Outsider) string { return o.Name }))
}

// listNodes names the first few nodes.
func listNodes(names []string) string { return lists.JoinFirst(names, maxWaitingNodes) }
