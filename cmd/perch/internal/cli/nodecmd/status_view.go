package nodecmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// maxOtherRejections limits how many rolled-back revisions are shown in addition to the desired one.
const maxOtherRejections = 2

// recentRejectionAge is how long a healthy node shows why it has rejected a commit that Git has since reverted.
const recentRejectionAge = time.Hour

// statusView formats the status of a node as text.
type statusView struct {
	status.Node
	*terminal.FieldWriter
	now    time.Time
	colors terminal.Colorizer
}

// newStatusPrinter returns a function that prints the status at the terminal width of its output.
func newStatusPrinter(node status.Node) func(io.Writer) error {
	return terminal.WithWidth(func(width int, out io.Writer) error { return printStatus(out, node, time.Now(), width) })
}

// printStatus prints the node's phase, health, revisions, blockers, suggested next step and Pods for a terminal of the
// given width. A width of zero means no limit. Redundant details are omitted; JSON output includes everything.
func printStatus(out io.Writer, node status.Node, now time.Time, width int) error {
	v := statusView{
		Node:        node,
		FieldWriter: terminal.NewFieldWriter(out, width, "perch status -o json"),
		now:         now,
		colors:      terminal.NewColorizer(out),
	}
	v.PrintField("Node", v.Name)
	v.printPhase()
	v.PrintColoredField("Health", v.describeHealth(), v.healthColor())
	if v.UncheckedEndpoint != "" {
		v.PrintField("Endpoint", v.UncheckedEndpoint+" was "+kubeapi.NotCheckedFromOutside)
	}
	v.printRevisions()
	if v.Kubernetes != nil {
		v.PrintField("Kubernetes", v.Kubernetes.String())
	}
	v.printHolds()
	v.printMaintenance()
	v.printWaitReason()
	v.printPendingRestart()
	v.printChange()
	v.printRejections()
	v.printLastSync()
	v.printUnhealthyComponents()
	v.printStaticPodURL()
	v.printStandIns()
	v.printCertificates()
	v.printData()
	v.PrintColoredField("Next", v.suggestNextStep(), v.colors.Yellow)
	v.printPods()
	return v.Err
}

func (v statusView) printPhase() {
	text := v.namePhase() + ": " + v.describePhase()
	if v.State == lifecycle.PhaseConfirmed && v.isUsingMirror() && !v.hasFailedToFetch() {
		text += ", according to a mirror"
	}
	v.PrintColoredField("State", text, v.phaseColor())
}

// isUsingMirror reports whether the last sync fetched from a mirror instead of the primary repository.
func (v statusView) isUsingMirror() bool {
	return v.LastSync != nil && v.LastSync.Fallback != ""
}

// hasFailedToFetch reports whether the last poll has reached neither source.url nor a mirror.
func (v statusView) hasFailedToFetch() bool {
	return v.FetchFailure() != nil && (!v.isUsingMirror() || v.LastSync.Outcome == lifecycle.Failed)
}

func (v statusView) phaseColor() terminal.ColorFunc {
	isUpToDate := v.UnusableReason() == "" && !v.IsBehindBarrier() && !v.isWaitingFor(lifecycle.CheckBarrier) && (v.Desired == nil || v.IsDesiredConfirmed())
	isLive := v.AgentRunning && !v.isUsingMirror() && !v.hasFailedToFetch()
	switch {
	case v.State == lifecycle.PhaseDegraded, v.State == lifecycle.PhaseRollingBack, v.Regression != nil:
		return v.colors.Red
	case v.State == lifecycle.PhaseConfirmed && isUpToDate && isLive:
		return v.colors.Green
	default:
		return v.colors.Yellow
	}
}

// printRevisions prints the confirmed revision, the desired revision, and the revision of the change in progress.
func (v statusView) printRevisions() {
	confirmedLabel := "Running"
	if v.InProgress != nil {
		confirmedLabel = "Last good"
	}
	if v.Confirmed == nil {
		v.PrintField(confirmedLabel, "no revision from Git yet")
	} else {
		v.PrintField(confirmedLabel, formatRevision(*v.Confirmed))
	}
	switch {
	case v.UnusableReason() != "":
		commit := strings.TrimSpace("commit " + sanitize.ShortHash(v.Newest.Commit) + "  " + v.Newest.Subject)
		v.PrintColoredField("Target", commit+" (unusable on this node)", v.colors.Red)
	case v.Desired == nil:
		v.PrintField("Target", "not known yet")
	case v.IsDesiredConfirmed() && v.Desired.Commit == v.Confirmed.Commit:
		v.PrintField("Target", "same revision")
	case v.IsDesiredConfirmed():
		v.PrintField("Target", "same revision, from commit "+v.Desired.ShortCommit()+"  "+v.Desired.Subject)
	default:
		v.PrintField("Target", formatRevision(*v.Desired))
	}
	if v.IsBehindBarrier() {
		v.PrintField("Newest", "commit "+sanitize.ShortHash(v.Newest.Commit)+"  "+v.Newest.Subject+" (behind the barrier "+sanitize.ShortHash(v.Newest.Barrier)+")")
	}
	change := v.InProgress
	if change == nil {
		return
	}
	if v.Desired == nil || v.Desired.Digest != change.To.Digest {
		label := "Applying"
		if change.Rollback != nil {
			label = "Attempted"
		}
		v.PrintField(label, formatRevision(change.To))
	}
}

func formatRevision(o state.Origin) string {
	if o.Commit == "" {
		return o.Short() + "  " + cmp.Or(o.Subject, "found on the node")
	}
	return "commit " + o.ShortCommit() + "  " + o.Subject
}

func (v statusView) printHolds() {
	if v.Held != nil {
		v.PrintColoredField("Held", v.formatHold(*v.Held), v.colors.Yellow)
	}
	for _, pod := range slices.Sorted(maps.Keys(v.HeldPods)) {
		v.PrintColoredField("Held Pod", pod+" "+v.formatHold(v.HeldPods[pod]), v.colors.Yellow)
	}
}

func (v statusView) printWaitReason() {
	if v.Wait == nil {
		return
	}
	reason := v.Wait.Reason
	isNodeHold := v.isWaitingFor(lifecycle.CheckHold) && v.Held != nil
	if isNodeHold && v.Desired != nil {
		// The Held field already shows the reason for the hold.
		reason = "revision " + v.Desired.Short() + " is waiting for the hold to be released"
	}
	if remaining := v.Wait.Until.Sub(v.now); !v.Wait.Until.IsZero() && remaining > 0 {
		reason += ", in " + duration.HumanDuration(remaining)
	}
	v.PrintColoredField("Waiting", reason, v.colors.Yellow)
}

func (v statusView) formatHold(h state.Hold) string {
	var parts []string
	if h.Revision != "" {
		parts = append(parts, "at revision "+sanitize.ShortHash(h.Revision))
	}
	if h.File != "" {
		parts = append(parts, "by "+h.File)
	}
	if !h.Since.IsZero() {
		parts = append(parts, "since "+v.formatTime(h.Since))
	}
	text := strings.Join(parts, ", ")
	if h.Reason != "" {
		text += ": " + h.Reason
	}
	return text
}

// printChange prints the current step and the problems of the change in progress.
func (v statusView) printChange() {
	if v.Progress != nil {
		v.PrintField("Progress", v.Progress.Step+" (for "+v.formatAge(v.Progress.Since)+")")
	}
	change := v.InProgress
	if change == nil {
		return
	}
	rollbackLabel, problemLabel := "Rolled back", "Unhealthy"
	if change.RollbackObstacle() != "" {
		rollbackLabel, problemLabel = "Failed", "Incomplete"
	}
	if change.Rollback != nil {
		v.PrintField(rollbackLabel, v.formatTime(change.Rollback.Time)+": "+change.Rollback.Describe())
		v.PrintField("Output", change.Rollback.Output)
	}
	for _, file := range slices.Sorted(maps.Keys(change.Baseline)) {
		v.PrintField("Baseline", file+" was already unhealthy: "+change.Baseline[file])
	}
	if problem := change.Problem(); problem != "" {
		v.PrintColoredField(problemLabel, problem, v.colors.Red)
	}
}

// printRejections prints the revisions that are blocked or backing off. It always includes the desired revision, but
// only the most recent of the others, and only counts those that are outdated.
func (v statusView) printRejections() {
	others := 0
	outdated := 0
	printList := func(rejections []status.Rejection, label string, formatTime func(status.Rejection) string) {
		for _, r := range slices.Backward(rejections) {
			if v.isOutdated(r) {
				outdated++
				continue
			}
			if !v.isDesired(r) {
				others++
				if others > maxOtherRejections {
					continue
				}
			}
			v.PrintField(label, sanitize.ShortHash(r.Digest)+"  commit "+sanitize.ShortHash(r.Commit)+"  "+r.Subject+"  "+formatTime(r)+": "+r.Reason)
			v.PrintField("Output", r.Output)
		}
	}
	printList(v.Rejected, "Blocked", func(r status.Rejection) string { return v.formatTime(r.Time) })
	printList(v.Deferred, "Backing off", func(r status.Rejection) string { return "until " + v.formatTime(r.Until) })
	switch omitted := max(0, others-maxOtherRejections) + outdated; {
	case others == 0 && outdated > 0:
		v.PrintField("Superseded", english.Plural(outdated, "failed revision", "")+"; see perch status -o json")
	case omitted > 0:
		v.PrintField("", fmt.Sprintf("and %d more; see perch status -o json", omitted))
	}
}

// isOutdated reports whether a rejection explains nothing about the node anymore: the node runs what Git names without a
// problem, and the rejection is old or the running revision was committed after it.
func (v statusView) isOutdated(r status.Rejection) bool {
	isUpToDate := v.State == lifecycle.PhaseConfirmed && v.IsDesiredConfirmed() && v.UnusableReason() == "" && !v.IsBehindBarrier()
	isWell := v.Health != status.Unhealthy && v.Regression == nil
	if !isUpToDate || !isWell || v.isDesired(r) {
		return false
	}
	return v.now.Sub(r.Time) > recentRejectionAge || v.Confirmed.Time.After(r.Time)
}

// isDesired reports whether r refers to the desired revision.
func (v statusView) isDesired(r status.Rejection) bool {
	return v.Desired != nil && v.Desired.Digest == r.Digest
}

func (v statusView) printLastSync() {
	if !v.AgentRunning {
		v.PrintColoredField("Agent", "not responding, showing the state on disk; check `systemctl status perch` and `journalctl -u perch -e`", v.colors.Red)
	}
	last := v.LastSync
	if last == nil {
		v.PrintField("Last sync", "never")
		return
	}
	var waitingFor string
	if v.Wait != nil {
		waitingFor = v.Wait.Check
	}
	text := v.formatTime(last.Time) + "  " + formatOutcome(last.Outcome, waitingFor) + "  commit " + sanitize.ShortHash(last.Commit)
	if last.Signer != "" {
		text += "  signed by " + last.Signer
	}
	v.PrintField("Last sync", text)
	v.PrintColoredField("Alarm", last.Alarm, v.colors.Red)
	if last.Fallback != "" {
		v.PrintColoredField("Mirror", "in use instead of source.url: "+last.Fallback, v.colors.Red)
	}
	// A running agent has resumed what its predecessor left, as after a boot.
	isResumed := last.Outcome == lifecycle.Interrupted && v.AgentRunning
	switch {
	case isResumed:
	case v.isShownElsewhere(last.Error):
		if override := v.findOverrideAdvice(); v.Wait == nil || !strings.Contains(v.Wait.Reason, override) {
			v.PrintField("Override", override)
		}
	case last.Outcome != lifecycle.Held:
		v.PrintColoredField("Last error", last.Error, v.colors.Red)
	case !v.IsChanging():
		v.PrintField("Last wait", last.Error)
	}
	for _, drift := range last.Drift {
		v.PrintColoredField("Drift", drift, v.colors.Yellow)
	}
	for _, saved := range last.SavedEdits {
		v.PrintField("Saved edit", saved.Copy+" (replaced "+v.formatAge(saved.Time)+" ago)")
	}
	for _, warning := range last.Warnings {
		v.PrintColoredField("Warning", warning.Message, v.colors.Yellow)
	}
}

// findOverrideAdvice returns the end of the last error from the line that introduces its override, or an empty string.
func (v statusView) findOverrideAdvice() string {
	if v.LastSync == nil {
		return ""
	}
	lines := strings.Split(v.LastSync.Error, "\n")
	if i := slices.IndexFunc(lines, terminal.IsVerbatim); i > 0 {
		return strings.Join(lines[i-1:], "\n")
	}
	return ""
}

// isShownElsewhere reports whether another field already shows the cause of the error.
func (v statusView) isShownElsewhere(errorMessage string) bool {
	var reasons []string
	// Use the wait reason of the last sync, because v.Waits is nil once the wait has ended.
	if v.LastSync.Wait != nil {
		reasons = append(reasons, v.LastSync.Wait.Reason)
	}
	if v.InProgress != nil {
		reasons = append(reasons, v.InProgress.Problem())
	}
	if v.Desired != nil {
		if r := v.FindRejection(v.Desired.Digest); r != nil {
			reasons = append(reasons, r.Reason)
		}
	}
	return slices.ContainsFunc(reasons, func(reason string) bool {
		return reason != "" && strings.Contains(errorMessage, reason)
	})
}

// printUnhealthyComponents prints the kubelet, the container runtime and the API server if they are unhealthy.
func (v statusView) printUnhealthyComponents() {
	if v.LiveError != "" {
		v.PrintColoredField("Pods", "unknown: "+v.LiveError, v.colors.Red)
	}
	if v.Live == nil {
		return
	}
	for _, component := range []struct {
		label  string
		health *health.EndpointStatus
	}{
		{"Kubelet", &v.Live.Kubelet},
		{"Runtime", &v.Live.Runtime},
		{"API server", v.Live.APIServer},
		{"Kubelet", v.Live.Lockout},
	} {
		if component.health != nil && !component.health.Healthy {
			v.PrintColoredField(component.label, "unhealthy: "+component.health.Reason, v.colors.Red)
		}
	}
}

// printStaticPodURL prints the Pods that the kubelet loads from its staticPodURL. perch does not manage these Pods.
func (v statusView) printStaticPodURL() {
	if v.Live == nil || v.Live.StaticPodURL == nil {
		return
	}
	source := v.Live.StaticPodURL
	text := "none"
	if len(source.Pods) > 0 {
		text = strings.Join(source.Pods, ", ")
	}
	v.PrintField("URL Pods", text+" (from the kubelet's staticPodURL "+source.Address+")")
	if !source.Healthy {
		v.PrintColoredField("", source.Reason, v.colors.Red)
	}
}

// formatTime formats t as a timestamp followed by the time relative to now.
func (v statusView) formatTime(t time.Time) string {
	timestamp := t.UTC().Format(time.RFC3339)
	if t.After(v.now) {
		return timestamp + " (in " + duration.HumanDuration(t.Sub(v.now)) + ")"
	}
	return timestamp + " (" + v.formatAge(t) + " ago)"
}

// formatAge returns the time elapsed since t, or "-" if t is zero.
func (v statusView) formatAge(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return duration.HumanDuration(v.now.Sub(t))
}
