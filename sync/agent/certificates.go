package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// certificateCheckInterval is the minimum time between two comparisons of the Pods with their certificates.
const certificateCheckInterval = 50 * time.Second

// certificateState tracks the Pods that started before their certificates were replaced.
type certificateState struct {
	usage     certificates.Usage
	outdated  []certificates.OutdatedPod
	checkedAt time.Time
}

// checkCertificates updates the outdated Pods. Unless force is true, it does nothing if it has done so recently. It
// reports whether the result has changed.
func (a *Agent) checkCertificates(ctx context.Context, force bool) bool {
	c := &a.certificates
	isRecent := time.Since(c.checkedAt).Abs() < certificateCheckInterval
	if a.PodStartTimes == nil || (isRecent && !force) {
		return false
	}
	if c.checkedAt.IsZero() {
		c.usage = certificates.ReadUsage(a.Store.Dir())
	}
	c.checkedAt = time.Now()
	previous := c.outdated
	c.outdated = nil
	scan, err := a.Rollout.Dir.Scan()
	if err != nil {
		return len(previous) > 0 // The sync reports this error.
	}
	pods := slices.DeleteFunc(scan.Pods(), func(m render.Manifest) bool { return len(certificates.Find(render.Manifests{m})) == 0 })
	var startTimes map[string]time.Time
	if len(pods) > 0 {
		if startTimes, err = a.PodStartTimes(ctx, pods); err != nil {
			a.Log.WithError(err).Debug("failed to determine which certificates the Pods have started with")
			return len(previous) > 0
		}
	}
	c.usage, c.outdated = c.usage.Observe(pods, startTimes, time.Now())
	if err := c.usage.Save(a.Store.Dir()); err != nil {
		a.Log.WithError(err).Debug("failed to record which certificates the Pods have started with")
	}
	return !slices.EqualFunc(previous, c.outdated, func(a, b certificates.OutdatedPod) bool {
		return a.Pod == b.Pod && a.Obstacle == b.Obstacle && slices.Equal(a.Files, b.Files)
	})
}

// findRenewedPods returns the Pods that are to be restarted automatically. If one of them cannot be restarted yet, all
// wait, so that a renewal causes one restart of the node rather than several.
func (a *Agent) findRenewedPods() (pods []string, obstacle string) {
	for _, outdated := range a.certificates.outdated {
		if !a.restartsAutomatically(outdated.Pod) {
			continue
		}
		pods = append(pods, outdated.Pod)
		if outdated.Obstacle != "" {
			obstacle = fmt.Sprintf("the restart is waiting for Pod %s: %s", outdated.Pod, outdated.Obstacle)
		}
	}
	return pods, obstacle
}

func (a *Agent) restartsAutomatically(pod string) bool {
	return a.RestartAfterRenewal && a.Rollout.OwnsPod(pod)
}

// certificateWarnings returns the problems of recent renewals, and a warning for each outdated Pod that only an operator will
// restart.
func (a *Agent) certificateWarnings() (warnings []state.Warning) {
	if a.RenewalDir != "" {
		warnings = state.NewWarnings(state.WarningCertificates, certificates.ReadRenewalProblems(a.RenewalDir, time.Now()).Advice()...)
	}
	for _, outdated := range a.certificates.outdated {
		if a.restartsAutomatically(outdated.Pod) {
			continue
		}
		remedy := "restart it"
		if a.Rollout.OwnsPod(outdated.Pod) {
			remedy = "run `perch restart --pod " + outdated.Pod + "`, or set certificates.restart in the agent configuration"
		}
		problem := fmt.Sprintf("Pod %s started with an older version of %s", outdated.Pod, strings.Join(outdated.Files, ", "))
		warnings = append(warnings, state.NewWarnings(state.WarningCertificates, lifecycle.Advice{Problem: problem, Fix: remedy})...)
	}
	return warnings
}
