package nodecmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
)

// Preview is the output of `perch plan`.
type Preview struct {
	Node    string `json:"node"`
	Commit  string `json:"commit"`
	Subject string `json:"subject"`
	Digest  string `json:"digest"`
	// Steps lists the commits that barriers require before the commit Newest, starting with Commit. Both are empty if
	// Commit is the newest one.
	Steps  []string `json:"steps,omitempty"`
	Newest string   `json:"newest,omitempty"`
	// BlockReason is the reason why the revision is blocked on this node.
	BlockReason string `json:"rejected,omitempty"`
	// RefusalReason is the reason why a guard or another node refuses the revision.
	RefusalReason string `json:"refused,omitempty"`
	// Rules names the rules of the guards that refuse the change.
	Rules   []string         `json:"rules,omitempty"`
	Changes []explain.Change `json:"changes"`
	// WaitReason is the reason why the agent would wait.
	WaitReason string `json:"waits,omitempty"`
	// Outcome is the outcome of the next sync if that sync would not start a change. Otherwise it is empty.
	Outcome lifecycle.Outcome `json:"outcome,omitempty"`
	// Error is the error that `perch sync --wait` would report along with Outcome.
	Error string `json:"error,omitempty"`
	// UpgradeAdvice describes the steps to take before an upgrade with another tool, such as kubeadm.
	UpgradeAdvice string `json:"beforeUpgrade,omitempty"`

	VolumeDrift []VolumeDrift `json:"volumeDrift,omitempty"`

	// Rehearsal holds the results of --rehearse.
	Rehearsal rehearsal.Results `json:"rehearsal,omitempty"`

	Downtimes []explain.Downtime `json:"downtimes,omitempty"`
	Warnings  []state.Warning    `json:"warnings,omitempty"`
}

// toExitError returns the error that sets the exit code of plan. If the next sync would stop without starting a change,
// the code is that of the sync. Otherwise it is ExitChanges if there are changes.
func (p Preview) toExitError() error {
	if code := cli.ExitCode(p.Outcome); p.Outcome != "" && code != cli.ExitOK {
		return &cli.ExitError{Code: code}
	}
	if len(p.Changes) > 0 || len(p.VolumeDrift) > 0 {
		return &cli.ExitError{Code: cli.ExitChanges}
	}
	return nil
}

// listBlockers returns the reasons why the change would not start, in the order of the preflight checks.
func (p Preview) listBlockers() []string {
	var reasons []string
	for _, reason := range []string{p.Error, p.BlockReason, p.WaitReason, p.RefusalReason} {
		if reason != "" && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

// printText prints the preview for a terminal of the given width. A width of zero means no limit. The summary comes
// last, so that a long diff does not push it off the screen.
func (p Preview) printText(width int, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	colors := terminal.NewColorizer(out)
	printWrapped := func(format string, args ...any) {
		for line := range strings.Lines(fmt.Sprintf(format, args...)) {
			w.Printf("%s\n", strings.Join(terminal.Wrap(strings.TrimRight(line, "\n"), width), "\n"))
		}
	}
	printWrapped("Commit %s  %s", sanitize.ShortHash(p.Commit), p.Subject)
	if len(p.Steps) > 0 {
		route := lists.Map(p.Steps, sanitize.ShortHash)
		printWrapped("Steps before commit %s: %s", sanitize.ShortHash(p.Newest), strings.Join(route, ", "))
	}
	printWrapped("Revision %s for node %s", sanitize.ShortHash(p.Digest), p.Node)
	for _, drift := range p.VolumeDrift {
		printWrapped("\n%s", drift.summary)
		w.Printf("%s", colors.ColorizeDiff(drift.Diff))
	}
	var restarts, starts, stops int
	files := map[string]bool{}
	for _, change := range p.Changes {
		switch {
		case change.Restart:
			restarts++
		case change.Action == manifestdir.Remove:
			stops++
		case !files[change.File]:
			// A Pod that is restored after a temporary removal has already been counted as a restart.
			starts++
		}
		files[change.File] = true
		printWrapped("\n%s: Pod %s %s; %s", change.File, change.Pod, change.Effect(), change.Reason)
		w.Printf("%s", colors.ColorizeDiff(change.Diff))
	}
	switch {
	case len(p.Changes) > 0:
		printWrapped("\n%d to change. Pods to restart: %d, to start: %d, to stop: %d.", len(files), restarts, starts, stops)
	case len(p.VolumeDrift) > 0:
		printWrapped("\nNo manifest changes, and no Pod restarts.")
	default:
		printWrapped("No changes.")
	}
	for _, change := range p.Changes {
		if change.InPlaceBlocker != "" {
			printWrapped("Pod %s cannot be updated in place and is replaced: %s.", change.Pod, strings.TrimPrefix(change.InPlaceBlocker, "pod "+change.Pod+": "))
		}
	}
	for _, downtime := range p.Downtimes {
		printWrapped("Downtime: %s.", downtime)
	}
	for _, result := range p.Rehearsal {
		printWrapped("Rehearsal of Pod %s: %s: %s", result.Pod, strings.ToLower(string(result.Verdict)), result.Message)
		for line := range strings.Lines(result.Output) {
			printWrapped("  %s", line)
		}
		for _, check := range result.Checks {
			printWrapped("  Check %s: %s: %s", check.Name, strings.ToLower(string(check.Verdict)), check.Message)
		}
	}
	prefix := "The agent would not apply this revision"
	for _, reason := range p.listBlockers() {
		printWrapped("\n%s: %s", prefix, reason)
		prefix = "In addition"
	}
	if p.Outcome == lifecycle.Unchanged && len(p.Changes) > 0 {
		printWrapped("\nThe agent leaves these manual edits in place; %s.", keepOrRepairAdvice)
	}
	if p.UpgradeAdvice != "" {
		printWrapped("\nBefore an upgrade: %s.", p.UpgradeAdvice)
	}
	for _, warning := range p.Warnings {
		printWrapped("\nWarning: %s.", warning.Message)
	}
	return w.Err
}
