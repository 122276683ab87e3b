package nodecmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// Preview is what plan prints.
type Preview struct {
	Node     string            `json:"node"`
	Commit   string            `json:"commit"`
	Subject  string            `json:"subject"`
	Digest   string            `json:"digest"`
	Rejected string            `json:"rejected,omitempty"` // why the agent would refuse it
	Refused  string            `json:"refused,omitempty"`  // why a guard, or another node, refuses it
	Changes  []explain.Change  `json:"changes"`
	Waits    string            `json:"waits,omitempty"`         // what the agent would wait for
	Outcome  lifecycle.Outcome `json:"outcome,omitempty"`       // of a sync that begins none of the changes; empty: it begins them
	Error    string            `json:"error,omitempty"`         // why, as sync --wait says it
	Upgrade  string            `json:"beforeUpgrade,omitempty"` // what to do before an upgrade that is not perch's, such as kubeadm's

	VolumeDrift []VolumeDrift `json:"volumeDrift,omitempty"`

	Downtimes []explain.Downtime `json:"downtimes,omitempty"`
	Warnings  []state.Warning    `json:"warnings,omitempty"`
}

// exitStatus returns the exit code of a sync that begins nothing, or else whether there are changes.
func (p Preview) exitStatus() error {
	if code := cli.ExitCode(p.Outcome); p.Outcome != "" && code != cli.ExitOK {
		return &cli.ExitError{Code: code}
	}
	if len(p.Changes) > 0 || len(p.VolumeDrift) > 0 {
		return &cli.ExitError{Code: cli.ExitChanges}
	}
	return nil
}

// objections says why the changes are not begun, in the order of the checks.
func (p Preview) objections() []string {
	var whys []string
	for _, why := range []string{p.Error, p.Rejected, p.Waits, p.Refused} {
		if why != "" && !slices.Contains(whys, why) {
			whys = append(whys, why)
		}
	}
	return whys
}

// within prints the preview for a terminal of this width; 0: for any other output. The most important part comes last, since a diff
// may be long.
func (p Preview) within(width int, out io.Writer) error {
	w := &terminal.Writer{Out: out}
	say := func(format string, args ...any) {
		for line := range strings.Lines(fmt.Sprintf(format, args...)) {
			w.Printf("%s\n", strings.Join(terminal.Wrap(strings.TrimRight(line, "\n"), width), "\n"))
		}
	}
	say("Commit %s  %s", sanitize.Hash(p.Commit), p.Subject)
	say("Revision %s for node %s", sanitize.Hash(p.Digest), p.Node)
	for _, drift := range p.VolumeDrift {
		say("\n%s", drift.summary)
		w.Printf("%s", terminal.NewPaint(out).Diff(drift.Diff))
	}
	restarts, starts, stops, files := 0, 0, 0, map[string]bool{}
	for _, change := range p.Changes {
		switch {
		case change.Restart:
			restarts++
		case change.Action == manifestdir.Remove:
			stops++
		case !files[change.File]: // else it comes back after it has made way
			starts++
		}
		files[change.File] = true
		say("\n%s: Pod %s %s; %s", change.File, change.Pod, change.Effect(), change.Why)
		w.Printf("%s", terminal.NewPaint(out).Diff(change.Diff))
	}
	if len(p.Changes) > 0 {
		say("\n%d to change. Pods to restart: %d, to start: %d, to stop: %d.", len(files), restarts, starts, stops)
	} else if len(p.VolumeDrift) > 0 {
		say("\nNo manifest changes, and no Pod restarts.")
	} else {
		say("No changes.")
	}
	for _, d := range p.Downtimes {
		say("Meanwhile %s.", d)
	}
	begins := "The agent would not begin this revision"
	for _, why := range p.objections() {
		say("\n%s: %s", begins, why)
		begins = "Nor would it then"
	}
	if p.Outcome == lifecycle.Unchanged && len(p.Changes) > 0 {
		say("\nSomebody has changed this by hand, and the agent leaves it so; %s.", keepOrUndo)
	}
	if p.Upgrade != "" {
		say("\nBefore an upgrade: %s.", p.Upgrade)
	}
	for _, warning := range p.Warnings {
		say("\nWarning: %s.", warning.Message)
	}
	return w.Err
}
