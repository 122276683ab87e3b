package nodecmd

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// keepOrRepairAdvice is the advice for manual edits that the agent leaves in place.
const keepOrRepairAdvice = "to keep the edits, push the same change (`perch init --into CLONE` imports manifests into a generated repository); " +
	"to undo them, run `perch sync --repair-drift`"

// namePhase returns the heading of the node's state. A node in the phase Confirmed gets another one unless it has reached
// the newest commit, because readers take "Confirmed" for the verdict on that commit.
func (v statusView) namePhase() string {
	switch {
	case v.StoredName != "":
		return "Suspended"
	case v.State != lifecycle.PhaseConfirmed:
		return cli.DisplayName(v.State)
	case v.Regression != nil:
		return "Suspect"
	case v.UnusableReason() != "":
		return "Refused"
	case v.Desired != nil && !v.IsDesiredConfirmed():
		return v.nameLag()
	case v.IsBehindBarrier():
		return "Behind"
	default:
		return cli.DisplayName(v.State)
	}
}

// nameLag says why the node does not run the desired revision.
func (v statusView) nameLag() string {
	rejection := v.FindRejection(v.Desired.Digest)
	switch {
	case rejection != nil && rejection.Rehearsed:
		return "Refused"
	case rejection != nil, v.isHeldAtOtherRevision() && !v.isRollbackPending():
		return "Rolled back"
	case v.isRefusingTarget():
		return "Refused"
	default:
		return "Behind"
	}
}

// isRefusingTarget reports whether the last sync has refused a commit that the node has not tried. The fleet's status says "Refused" then.
func (v statusView) isRefusingTarget() bool {
	return v.LastSync != nil && v.LastSync.Refusal != nil && v.LastSync.Refusal.Reason != state.ReasonRolledBack
}

// describePhase explains the phase of the node.
func (v statusView) describePhase() string {
	if v.StoredName != "" {
		return "the revisions below are those of node " + v.StoredName
	}
	switch v.State {
	case lifecycle.PhaseWaiting:
		return "no revision from Git has been applied yet"
	case lifecycle.PhaseChanging:
		if len(v.InProgress.RestartFiles) > 0 {
			return "a restart has been in progress for " + v.formatAge(v.InProgress.Started)
		}
		return "a change has been in progress for " + v.formatAge(v.InProgress.Started)
	case lifecycle.PhaseRollingBack:
		return "rollback to the last good revision started " + v.formatAge(v.InProgress.Rollback.Time) + " ago"
	case lifecycle.PhaseDegraded:
		if len(v.InProgress.RestartFiles) > 0 {
			return "the node is unhealthy after a restart"
		}
		if v.Confirmed == nil && v.InProgress.Rollback == nil {
			return "the node is unhealthy on its first revision, and has no revision to roll back to"
		}
		if v.InProgress.RollbackObstacle() != "" {
			return "the rollback is incomplete, so a part of the failed revision still runs"
		}
		return "the node is unhealthy even on its last good revision"
	}
	var text string
	switch {
	case v.Regression != nil:
		text = "Pod " + v.Regression.Pod + " began to fail after commit " + sanitize.ShortHash(v.Regression.Commit)
	case v.UnusableReason() != "":
		text = "the node is running its last good revision because it cannot use the latest commit"
	case v.Desired == nil:
		text = "the node is running its last good revision"
	case v.isWaitingFor(lifecycle.CheckBarrier), v.IsBehindBarrier() && v.IsDesiredConfirmed():
		text = "the node is running its last good revision, and has not passed a barrier yet"
	case v.hasFailedToFetch():
		text = "the node is running its last good revision, but has failed to fetch from Git for " + v.formatAge(v.FetchFailure().Since)
	case v.IsDesiredConfirmed():
		text = "the node is up to date with Git"
	default:
		text = "the node is running its last good revision, not the desired one"
	}
	if !v.AgentRunning {
		text = "as last recorded, " + text
	}
	return text
}

// maxProblemBytes limits a problem that names other etcd members.
const maxProblemBytes = 300

// describeHealth returns the health of the running Pods and the source of that information.
func (v statusView) describeHealth() string {
	switch v.Health {
	case "":
		return ""
	case status.NotChecked:
		return "not checked (health.mode is none)"
	case status.Unknown:
		return "unknown"
	}
	text := strings.ToLower(string(v.Health))
	evidence := v.Evidence
	notReady := 0
	if v.Live != nil {
		evidence = v.Live.Evidence
		for _, pod := range v.Live.Pods {
			if formatReadiness(pod) == "no" {
				notReady++
			}
		}
	}
	if notReady > 0 {
		text += fmt.Sprintf(", %d of %d Pods not ready", notReady, len(v.Live.Pods))
	}
	if failing := len(v.FailingPods); failing > 0 {
		text += ", " + english.Plural(failing, "Pod", "") + " failing"
	}
	if failures := monitor.AdviseOnFailures(v.Etcd); len(failures) > 0 {
		text += ", " + sanitize.Text(failures[0].Problem, maxProblemBytes)
	}
	if evidence != "" {
		text += " (source: " + evidence + ")"
	}
	return text
}

func (v statusView) healthColor() terminal.ColorFunc {
	switch v.Health {
	case status.Healthy:
		return v.colors.Green
	case status.Unhealthy:
		return v.colors.Red
	default:
		return v.colors.Yellow
	}
}

// suggestNextStep returns advice for the operator, or an empty string if no action is needed.
func (v statusView) suggestNextStep() string {
	if v.StoredName != "" {
		return (&state.OtherNodeError{Stored: v.StoredName, Current: v.Name}).Error()
	}
	if v.IsRestoring {
		return state.ErrRestoring.Error()
	}
	isDegraded := v.State == lifecycle.PhaseDegraded
	switch {
	case isDegraded && v.isRollbackAwaitingRuntime():
		return lifecycle.RuntimeAdvice + "; " + lifecycle.ForceRollbackAdvice
	case isDegraded && v.Held != nil:
		return "perch does not touch a held node: repair it, then run `" + v.releaseCommand() + "`"
	case v.isRollbackPending():
		return "the node has not reached revision " + sanitize.ShortHash(v.Held.Revision) + ": `perch rollback` retries and prints the reason; `perch release` cancels the rollback"
	case v.isHeldAtOtherRevision():
		return "push a fix or a revert first, because `" + v.releaseCommand() + "` syncs the node to the latest commit"
	case v.Held != nil:
		return v.releaseCommand()
	// Without the kubelet or the runtime the state of the Pods is unknown, so these cases precede any advice on Pods.
	case v.Live != nil && !v.Live.Kubelet.Healthy:
		return "check why the kubelet is not responding: `journalctl -u kubelet -e`"
	case v.Live != nil && !v.Live.Runtime.Healthy:
		return "check why the container runtime is not responding" + suggestRuntimeLog(v.Live.Runtime.Address)
	case isDegraded && v.InProgress != nil && v.InProgress.IsRollingBack() && (v.InProgress.Rollback.AwaitsQuorum || v.InProgress.KeepsMember):
		return "bring the missing etcd member back or replace it, and the rollback continues by itself; if only two members are to remain, remove it, and run `perch sync --alone` here"
	case isDegraded && v.InProgress != nil && v.InProgress.RollbackObstacle() == state.ObstacleSpace:
		return "free up space on the disk shown above, and the rollback continues by itself"
	case isDegraded && v.InProgress != nil && v.InProgress.RollbackObstacle() == state.ObstacleWrite:
		return "free up space on the disk of the file shown above, or make it writable, and the rollback continues by itself"
	case isDegraded && v.InProgress != nil && len(v.InProgress.NeededKeys) > 0:
		return "etcd has " + strings.Join(v.InProgress.NeededKeys, " and ") + ", so a revert is refused: " +
			"push a fix that keeps that key and repairs or removes what fails, such as a KMS provider, and run `perch sync`"
	case isDegraded:
		return v.suggestRepair()
	}
	for _, pod := range v.FailingPods {
		if pod.Fix != "" {
			return pod.Fix
		}
	}
	if next := v.suggestRevert(); next != "" {
		return next
	}
	for _, r := range v.Rejected {
		if v.isDesired(r) {
			return "push a fix or a revert; if the revision was not at fault, run `perch retry " + sanitize.ShortHash(r.Digest) + "`" +
				v.suggestOverride(r)
		}
	}
	if r := v.ActiveBackoff(v.now); r != nil {
		return "the revision will be retried automatically; to retry now, run `perch retry " + sanitize.ShortHash(r.Digest) + "`" +
			v.suggestOverride(*r)
	}
	if v.isWaitingFor(lifecycle.CheckPodHold) {
		// Suggest releasing only the Pod that blocks the revision. Other operators may rely on the remaining holds.
		if _, isHeld := v.HeldPods[v.Wait.HeldPod]; isHeld {
			return "perch release --pod " + v.Wait.HeldPod
		}
	}
	switch {
	case v.UnusableReason() != "":
		return "follow the advice in the last error, or push a fix; the node stays unchanged until then"
	case v.isWaitingFor(lifecycle.CheckSkew) && v.Wait.NeedsCommit:
		return "no node can go first: push the missing step, and then this change again with the trailer \"Barrier: true\""
	case v.Wait != nil && lifecycle.WaitReasons[v.Wait.Check].NextStep != "":
		return lifecycle.WaitReasons[v.Wait.Check].NextStep
	case v.LastSync != nil && len(v.LastSync.Drift) > 0 && v.findUpgradeFix() != "":
		return v.findUpgradeFix()
	case v.LastSync != nil && len(v.LastSync.Drift) > 0:
		return keepOrRepairAdvice + "; `perch plan` shows the diff"
	case v.isRefusingTarget():
		return "follow the advice in the last error; if it has none, push a fix or a revert"
	case !v.AgentRunning:
		return "run `systemctl enable --now perch` or `perch once`"
	case v.Etcd.IsUnhealthy() && !v.IsChanging():
		return monitor.AdviseOnFailures(v.Etcd)[0].Fix
	case v.Health == status.Unhealthy && !v.IsChanging():
		return "for details, run `crictl ps -a`, `crictl logs CONTAINER` and `journalctl -u kubelet -e`"
	case v.hasFailedToFetch():
		return "remove the cause of the last error, and run `perch sync --wait`"
	}
	return ""
}

// isRollbackAwaitingRuntime reports whether a rollback continues by itself once the node passes a start test. Only the hold of
// `perch rollback` for the same revision permits that.
func (v statusView) isRollbackAwaitingRuntime() bool {
	if v.InProgress == nil || v.InProgress.RollbackObstacle() != state.ObstacleRuntime {
		return false
	}
	return v.Held == nil || (v.Held.File == "" && v.Held.Revision == v.InProgress.From.Digest)
}

// suggestRepair returns the advice for a degraded node. Nothing records a repair, so it must also be true after one. The kubelet
// delays the restart of a crashing container by up to five minutes (MaxCrashLoopBackOff in pkg/kubelet/kubelet.go).
func (v statusView) suggestRepair() string {
	afterRepair := "wait up to five minutes for the kubelet to restart its Pods"
	if r := v.ActiveBackoff(v.now); r != nil {
		afterRepair += ", or run `perch retry " + sanitize.ShortHash(r.Digest) + "` to try the commit again now"
	}
	return "if you have already repaired the node, " + afterRepair + "; otherwise push a fix and run `perch sync`, " +
		"or run `perch hold`, repair the node manually, and run `perch release`"
}

// suggestOverride returns a clause about the override of a rejection, or an empty string if it has none. The last error lacks the
// override right after a rollback, and after a failed fetch.
func (v statusView) suggestOverride(r status.Rejection) string {
	switch {
	case !r.HasOverride():
		return ""
	case v.findOverrideAdvice() != "":
		return "; if the change is deliberate, add the override above"
	default:
		return "; if the change is deliberate, add the override that `perch plan` prints"
	}
}

// findUpgradeFix returns the remedy of the first warning about an upgrade, or an empty string.
func (v statusView) findUpgradeFix() string {
	for _, warning := range v.LastSync.Warnings {
		if warning.Kind == state.WarningUpgrade {
			return warning.Fix
		}
	}
	return ""
}

// suggestRevert returns the advice for a regression, unless a commit that may be its fix is on its way.
func (v statusView) suggestRevert() string {
	isStuck := v.Desired == nil || v.IsDesiredConfirmed() || v.isWaitingFor(lifecycle.CheckBarrier) || v.isWaitingFor(lifecycle.CheckRegression)
	if v.Regression == nil || v.InProgress != nil || !isStuck {
		return ""
	}
	advice := "run " + v.Regression.Causes.FormatRevert(v.Regression.Commit) + " and push; " +
		cmp.Or(v.Regression.NoRollback, "perch rolls back a confirmed revision only for an API server")
	if v.IsBehindBarrier() || v.isWaitingFor(lifecycle.CheckBarrier) {
		advice += ". Newer commits wait behind a barrier, so revert that too, or add the trailer Cancel-Barrier"
	}
	return advice
}

func (v statusView) isWaitingFor(reason string) bool {
	return v.Wait != nil && v.Wait.Check == reason
}

// isHeldAtRevision reports whether the node is held as the result of an operator's rollback.
func (v statusView) isHeldAtRevision() bool {
	return v.Held != nil && v.Held.Revision != ""
}

// isHeldAtOtherRevision reports whether an operator has rolled the node back to a revision other than the desired one.
func (v statusView) isHeldAtOtherRevision() bool {
	return v.isHeldAtRevision() && v.Desired != nil && v.Desired.Digest != v.Held.Revision
}

// isRollbackPending reports whether an operator has requested a rollback that is neither done nor in progress.
func (v statusView) isRollbackPending() bool {
	if !v.isHeldAtRevision() || v.Held.File != "" || v.InProgress != nil {
		return false
	}
	return v.Confirmed != nil && v.Confirmed.Digest != v.Held.Revision
}

// releaseCommand returns the command that removes the hold on the node.
func (v statusView) releaseCommand() string {
	if v.Held.File != "" {
		return "rm " + v.Held.File
	}
	return "perch release"
}

// suggestRuntimeLog names the unit of a runtime, which its packages also use for its socket. It returns "" for other runtimes.
func suggestRuntimeLog(endpoint string) string {
	for _, unit := range []string{"crio", "containerd", "cri-docker"} {
		if strings.HasPrefix(path.Base(endpoint), unit) {
			return ", for example with `journalctl -u " + unit + " -e`"
		}
	}
	return ""
}
