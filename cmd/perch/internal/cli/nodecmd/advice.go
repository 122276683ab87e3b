package nodecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/status"
)

func (v view) meaning() string {
	switch v.State {
	case lifecycle.PhaseWaiting:
		return "nothing from Git runs on this node yet"
	case lifecycle.PhaseChanging:
		return "a change is in progress, for " + v.since(v.InProgress.Started)
	case lifecycle.PhaseRollingBack:
		return "the node goes back to its last good revision, for " + v.since(v.InProgress.Back.Time)
	case lifecycle.PhaseDegraded:
		if v.Confirmed == nil && v.InProgress.Back == nil {
			return "the node is unhealthy with its first revision, and there is no other one to return to"
		}
		return "the node is unhealthy, also with its last good revision"
	}
	text := "the node runs its last good revision, and not what Git names"
	if v.Unusable() != "" {
		text = "the node runs its last good revision, since it cannot use the commit that Git names"
	} else if v.Wanted == nil {
		text = "the node runs its last good revision"
	} else if v.Runs() {
		text = "the node runs what Git names"
	}
	if !v.Agent {
		text = "as it was left, " + text
	}
	return text
}

// health says whether the running Pods are healthy, and how perch knows.
func (v view) health() string {
	switch v.Health {
	case "":
		return ""
	case status.NotChecked:
		return "not checked, since health.mode is none"
	case status.Unknown:
		return "not known"
	}
	text, evidence, unready := strings.ToLower(string(v.Health)), v.Evidence, 0
	if v.Now != nil {
		evidence = v.Now.Evidence
		for _, pod := range v.Now.Pods {
			if readiness(pod) == "no" {
				unready++
			}
		}
	}
	if unready > 0 {
		text += fmt.Sprintf(", %d of %d Pods not ready", unready, len(v.Now.Pods))
	}
	if evidence != "" {
		text += ", by the " + evidence
	}
	return text
}

func (v view) healthColour() func(string) string {
	switch v.Health {
	case status.Healthy:
		return v.paint.Green
	case status.Unhealthy:
		return v.paint.Red
	default:
		return v.paint.Yellow
	}
}

// keepOrUndo is the advice for manual changes that are left in place.
const keepOrUndo = "to keep that: `perch init --into CLONE` (copy mounted files by hand), commit and push; to undo it: `perch sync --put-back`"

// advice says what an operator should do next; empty if waiting is enough.
func (v view) advice() string {
	degraded := v.State == lifecycle.PhaseDegraded
	switch {
	case degraded && v.Held != nil:
		return "perch leaves the node to you while it is held: mend it, then `" + v.release() + "`"
	case v.isRollbackPending():
		return "the node has not reached revision " + sanitize.Hash(v.Held.Revision) + ": `perch rollback` retries and prints the reason; `perch release` cancels the rollback"
	case v.Held != nil && v.Held.Revision != "" && v.Wanted != nil && v.Wanted.Digest != v.Held.Revision:
		return "`" + v.release() + "`, after which the node goes to what Git names: push a fix or a revert first"
	case v.Held != nil:
		return v.release()
	case v.Now != nil && !v.Now.Kubelet.Healthy: // the state of the Pods is not known: that comes before all advice about them
		return "see why the kubelet does not answer: `journalctl -u kubelet -e`"
	case v.Now != nil && !v.Now.Runtime.Healthy:
		return "see why the container runtime does not answer: `journalctl -u containerd -e`, or its own name"
	case degraded:
		return "push a fix, and `perch sync`; or `perch hold`, mend the node by hand, and `perch release`"
	}
	for _, r := range v.Rejected {
		if v.isTarget(r) {
			return "push a fix or a revert; if the revision was not at fault: `perch retry " + sanitize.Hash(r.Digest) + "`"
		}
	}
	if r := v.BacksOff(v.now); r != nil {
		return "it is tried again by itself; sooner: `perch retry " + sanitize.Hash(r.Digest) + "`"
	}
	if v.Waits != nil && v.Waits.For == "podHold" {
		for _, pod := range slices.Sorted(maps.Keys(v.HeldPods)) {
			if release := "perch release --pod " + pod; strings.Contains(v.Waits.Reason, "`"+release+"`") { // others may hold other Pods
				return release
			}
		}
	}
	switch {
	case v.Unusable() != "":
		return "do as the last error says, or push a fix; nothing changes on this node until then"
	case v.Waits != nil && v.Waits.For == rollout.ForSlot:
		return "`perch fleet status` shows who holds a rollout slot and why; it goes on by itself. If the cluster cannot be asked until this change is done: `perch sync --alone`"
	case v.Waits != nil && v.Waits.For == rollout.ForPeers:
		return "the change starts by itself when the other API servers are ready; to start it now: `perch sync --alone`"
	case v.Waits != nil && v.Waits.For == rollout.ForEtcd:
		return "repair etcd, as the reason says; it goes on by itself"
	case v.LastSync != nil && len(v.LastSync.Drift) > 0:
		return keepOrUndo + "; `perch plan` shows the difference"
	case !v.Agent:
		return "`systemctl enable --now perch`, or `perch once`"
	case v.Health == status.Unhealthy && !v.Changes():
		return "`crictl ps -a`, `crictl logs CONTAINER` and `journalctl -u kubelet -e` say more"
	}
	return ""
}

// isRollbackPending reports whether an operator has requested a rollback that is neither done nor in progress.
func (v view) isRollbackPending() bool {
	if v.Held == nil || v.Held.Revision == "" || v.Held.File != "" || v.InProgress != nil {
		return false
	}
	return v.Confirmed != nil && v.Confirmed.Digest != v.Held.Revision
}

func (v view) release() string {
	if v.Held.File != "" {
		return "rm " + v.Held.File
	}
	return "perch release"
}
