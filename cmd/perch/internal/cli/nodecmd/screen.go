package nodecmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func screenOf(node status.Node) func(io.Writer) error {
	return terminal.Fitted(func(width int, out io.Writer) error { return screen(out, node, time.Now(), width) })
}

// screen prints a status for a terminal of this width; 0: for any other output. It shows the node's state and health, its revisions, what
// blocks it, what to do about that, and the Pods. It omits what adds nothing; JSON has everything.
func screen(out io.Writer, node status.Node, now time.Time, width int) error {
	v := view{Node: node, Sheet: terminal.NewSheet(out, width, "perch status -o json"), now: now, paint: terminal.NewPaint(out)}
	v.Row("Node", v.Name)
	v.Painted("State", string(v.State)+": "+v.meaning()+v.asMirrored(), v.stateColour())
	v.Painted("Health", v.health(), v.healthColour())
	v.revisions()
	v.held()
	v.change()
	v.rolledBack()
	v.lastSync()
	v.unhealthySources()
	v.staticPodURL()
	v.standIns()
	v.certificates()
	v.Painted("Upgrades", v.Upgrade, v.paint.Yellow)
	v.Painted("Next", v.advice(), v.paint.Yellow)
	v.pods()
	return v.Err
}

// view is a status, prepared for its screen.
type view struct {
	status.Node
	*terminal.Sheet
	now   time.Time
	paint terminal.Paint
}

// asMirrored qualifies the state if it is known from a mirror only.
func (v view) asMirrored() string {
	if v.State == lifecycle.PhaseConfirmed && v.LastSync != nil && v.LastSync.Fallback != "" {
		return ", as far as a mirror knows"
	}
	return ""
}

func (v view) stateColour() func(string) string {
	switch {
	case v.State == lifecycle.PhaseDegraded, v.State == lifecycle.PhaseRollingBack:
		return v.paint.Red
	case v.State == lifecycle.PhaseConfirmed && v.Agent && v.Unusable() == "" && (v.Wanted == nil || v.Runs()) && (v.LastSync == nil || v.LastSync.Fallback == ""):
		return v.paint.Green
	default:
		return v.paint.Yellow
	}
}

func (v view) revisions() {
	running := "Running"
	if v.InProgress != nil {
		running = "Last good"
	}
	if v.Confirmed == nil {
		v.Row(running, "nothing from Git yet")
	} else {
		v.Row(running, revisionText(*v.Confirmed))
	}
	switch {
	case v.Unusable() != "":
		v.Painted("Target", strings.TrimSpace("commit "+sanitize.Hash(v.Newest.Commit)+"  "+v.Newest.Subject)+", which this node cannot use", v.paint.Red)
	case v.Wanted == nil:
		v.Row("Target", "not known yet")
	case v.Runs() && v.Wanted.Commit == v.Confirmed.Commit:
		v.Row("Target", "the same")
	case v.Runs():
		v.Row("Target", "the same, of commit "+v.Wanted.ShortCommit()+"  "+v.Wanted.Subject)
	default:
		v.Row("Target", revisionText(*v.Wanted))
	}
	if f := v.InProgress; f != nil && (v.Wanted == nil || v.Wanted.Digest != f.To.Digest) {
		name := "Going to"
		if f.Back != nil {
			name = "Tried"
		}
		v.Row(name, revisionText(f.To))
	}
}

func revisionText(o state.Origin) string {
	if o.Commit == "" {
		return o.Short() + "  " + cmp.Or(o.Subject, "found on the node")
	}
	return o.Short() + "  commit " + o.ShortCommit() + "  " + o.Subject
}

func (v view) held() {
	if v.Held != nil {
		v.Painted("Held", v.holdText(*v.Held), v.paint.Yellow)
	}
	for _, pod := range slices.Sorted(maps.Keys(v.HeldPods)) {
		v.Painted("Held Pod", pod+" "+v.holdText(v.HeldPods[pod]), v.paint.Yellow)
	}
	if v.Waits == nil {
		return
	}
	reason := v.Waits.Reason
	if v.Waits.For == "hold" && v.Held != nil && v.Wanted != nil { // the row above has its reason
		reason = "revision " + v.Wanted.Short() + " waits for the end of the hold"
	}
	if left := v.Waits.Until.Sub(v.now); !v.Waits.Until.IsZero() && left > 0 {
		reason += ", in " + window.Span(left)
	}
	v.Painted("Waits", reason, v.paint.Yellow)
}

func (v view) holdText(h state.Hold) string {
	var parts []string
	if h.Revision != "" {
		parts = append(parts, "at revision "+sanitize.Hash(h.Revision))
	}
	if h.File != "" {
		parts = append(parts, "by "+h.File)
	}
	if !h.Since.IsZero() {
		parts = append(parts, "since "+v.at(h.Since))
	}
	text := strings.Join(parts, ", ")
	if h.Reason != "" {
		text += ": " + h.Reason
	}
	return text
}

func (v view) change() {
	if v.Progress != nil {
		v.Row("Now", v.Progress.Step+" (for "+v.since(v.Progress.Since)+")")
	}
	f := v.InProgress
	if f == nil {
		return
	}
	if f.Back != nil {
		v.Row("Rolled back", v.at(f.Back.Time)+": "+f.Back.Reason)
	}
	for _, file := range slices.Sorted(maps.Keys(f.Before)) {
		v.Row("Before", file+" was unhealthy: "+f.Before[file])
	}
	if why := f.Problem(); why != "" {
		v.Painted("Unhealthy", why, v.paint.Red)
	}
}

// rolledBack shows the revisions that are not tried: the target, and the last of the others.
func (v view) rolledBack() {
	const others = 2
	left, more := others, 0
	show := func(list []status.Rejection, name string, text func(status.Rejection) string) {
		for _, r := range slices.Backward(list) {
			if !v.isTarget(r) {
				if left--; left < 0 {
					more++
					continue
				}
			}
			v.Row(name, sanitize.Hash(r.Digest)+"  commit "+sanitize.Hash(r.Commit)+"  "+r.Subject+"  "+text(r)+": "+r.Reason)
		}
	}
	show(v.Rejected, "Blocked", func(r status.Rejection) string { return v.at(r.Time) })
	show(v.Deferred, "Backing off", func(r status.Rejection) string { return "until " + v.at(r.Until) })
	if more > 0 {
		v.Row("", fmt.Sprintf("and %d more that were rolled back: perch status -o json", more))
	}
}

func (v view) isTarget(r status.Rejection) bool {
	return v.Wanted != nil && v.Wanted.Digest == r.Digest
}

func (v view) lastSync() {
	if !v.Agent {
		v.Painted("Agent", "does not answer, and this is what it has left on disk; why: `systemctl status perch`, `journalctl -u perch -e`", v.paint.Red)
	}
	last := v.LastSync
	if last == nil {
		v.Row("Last sync", "never")
		return
	}
	text := v.at(last.Time) + "  " + string(last.Outcome) + "  commit " + sanitize.Hash(last.Commit)
	if last.Signer != "" {
		text += "  signed by " + last.Signer
	}
	v.Row("Last sync", text)
	v.Painted("Alarm", last.Alarm, v.paint.Red)
	if last.Fallback != "" {
		v.Painted("Mirror", "is followed instead of source.url: "+last.Fallback, v.paint.Red)
	}
	if !v.shownAlready(last.Error) {
		v.Painted("Last error", last.Error, v.paint.Red)
	}
	for _, drift := range last.Drift {
		v.Painted("Drift", drift, v.paint.Yellow)
	}
	for _, warning := range last.Warnings {
		v.Painted("Warning", warning.Message, v.paint.Yellow)
	}
}

// shownAlready reports whether another row has the reason of an error.
func (v view) shownAlready(text string) bool {
	shown := []string{}
	if v.LastSync.Waits != nil { // nil: it is over
		shown = append(shown, v.LastSync.Waits.Reason)
	}
	if v.InProgress != nil {
		shown = append(shown, v.InProgress.Problem())
	}
	if v.Wanted != nil {
		if r := v.Rejection(v.Wanted.Digest); r != nil {
			shown = append(shown, r.Reason)
		}
	}
	return slices.ContainsFunc(shown, func(reason string) bool { return reason != "" && strings.Contains(text, reason) })
}

// unhealthySources shows the kubelet, the runtime or the API server, where they are unhealthy themselves.
func (v view) unhealthySources() {
	if v.Unseen != "" {
		v.Painted("Pods", "not known: "+v.Unseen, v.paint.Red)
	}
	if v.Now == nil {
		return
	}
	for _, witness := range []struct {
		name string
		*health.Witness
	}{{"Kubelet", &v.Now.Kubelet}, {"Runtime", &v.Now.Runtime}, {"API server", v.Now.APIServer}} {
		if witness.Witness != nil && !witness.Healthy {
			v.Painted(witness.name, "unhealthy: "+witness.Why, v.paint.Red)
		}
	}
}

// at formats a time, with its distance from now.
func (v view) at(t time.Time) string {
	if t.After(v.now) {
		return stamp(t) + " (in " + window.Span(t.Sub(v.now)) + ")"
	}
	return stamp(t) + " (" + v.since(t) + " ago)"
}

func (v view) since(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return duration.HumanDuration(v.now.Sub(t))
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
