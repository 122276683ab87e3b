package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file delays a commit whose rehearsal has lacked time, memory, room for Pods or the lock. No health check can replace
// the rehearsal, because an API server without authorization is healthy. The cause is the node, so the commit is not blamed.

const (
	// timeoutGrowth is the factor by which the limit of a rehearsal grows after a timeout.
	timeoutGrowth = 4
	// longerAttemptInterval is the pause before an attempt that gets more time. Another node can take the slot meanwhile.
	longerAttemptInterval = 15 * time.Second
	// roomRetryInterval is the pause after an attempt that has lacked memory, room or the lock.
	roomRetryInterval = 2 * time.Minute
)

// planAttempt returns the next rehearsal of a plan, with the time that this node has needed before. A change that may be a
// repair gets only the usual limit.
func (rs *rehearsals) planAttempt(ctx context.Context, p *plan) rehearsal.Change {
	// A Pod is bound to be unready for a moment during a long wait, so only the first attempt looks for that.
	if rs.findUnfinished(p.next) == nil {
		p.unhealthyPods = rs.selectUnhealthy(ctx, p.listRepairablePods())
	}
	change := p.rehearsalChange()
	change.Timeout = temppod.Timeout
	if !rs.mayBeUrgent(p) {
		change.Timeout = rs.clampTimeout(rs.store.State().RehearsalTimeout)
		change.HasLongestTimeout = change.Timeout == rs.longestTimeout && rs.mustFinish(ctx, p)
	}
	return change
}

// finishAttempt ends the exemption of the Pods that have recovered during a rehearsal.
func (rs *rehearsals) finishAttempt(ctx context.Context, p *plan) {
	p.unhealthyPods = rs.selectUnhealthy(ctx, p.unhealthyPods)
}

// recordAttempt stores the limit of the node's next rehearsal, and the delay of a revision whose rehearsal did not finish.
func (rs *rehearsals) recordAttempt(stored *state.State, p *plan, timeout time.Duration, results rehearsal.Results) {
	unfinished := selectUnfinished(p, results)
	isConclusive := !slices.ContainsFunc(results, func(result rehearsal.Result) bool { return result.Verdict != temppod.Passed })
	interval := roomRetryInterval
	switch {
	case unfinished.Shortage().Has(temppod.LacksTime | temppod.LacksBaseline):
		stored.RehearsalTimeout = rs.clampTimeout(max(stored.RehearsalTimeout, timeoutGrowth*timeout))
		interval = timeout // The other nodes get the slot for as long as this one has held it.
		if stored.RehearsalTimeout > timeout {
			interval = longerAttemptInterval
		}
	case isConclusive && slices.ContainsFunc(p.writtenManifests(), manifestset.RunsServer):
		stored.RehearsalTimeout = rehearsal.TimeoutFactor * results[0].SlowestStart.Round(time.Second)
	}
	var delay *state.Delay
	if len(unfinished) > 0 {
		delay = state.NewDelay(state.DelayRehearsal, unfinished[0].Message, interval)
		delay.Digest = p.next.Digest
		delay.Pod = unfinished[0].Pod
	}
	stored.Delays = stored.Delays.Replace(state.DelayRehearsal, delay)
}

// selectUnfinished returns the results of the control plane's Pods that another attempt may complete.
func selectUnfinished(p *plan, results rehearsal.Results) rehearsal.Results {
	return slices.DeleteFunc(slices.Clone(results), func(result rehearsal.Result) bool {
		return result.Shortage == 0 || len(listPrograms(selectPods(p.writtenManifests(), []string{result.Pod}))) == 0
	})
}

func (rs *rehearsals) clampTimeout(timeout time.Duration) time.Duration {
	return min(max(timeout, temppod.Timeout), rs.longestTimeout)
}

// checkFinished delays a revision whose last rehearsal did not finish, until it is due for another.
func (rs *rehearsals) checkFinished(ctx context.Context, p *plan) error {
	delay := rs.findUnfinished(p.next)
	if !delay.IsPending() || !rs.mustFinish(ctx, p) {
		return nil
	}
	return newUnfinishedError(p.next, *delay)
}

// predictWait returns the wait that the results of a preview would cause.
func (rs *rehearsals) predictWait(ctx context.Context, p *plan, results rehearsal.Results) error {
	rs.finishAttempt(ctx, p)
	unfinished := selectUnfinished(p, results)
	if len(unfinished) == 0 || !rs.mustFinish(ctx, p) {
		return nil
	}
	return newUnfinishedError(p.next, state.Delay{Pod: unfinished[0].Pod, Reason: unfinished[0].Message})
}

func newUnfinishedError(next state.Revision, delay state.Delay) error {
	override := formatOverrideAdvice("to apply it untested on all nodes", guard.Rehearsal.OverrideFor(next.ContentID))
	reason := fmt.Sprintf("revision %s of commit %s is waiting because the rehearsal of Pod %s did not finish: %s\n%s\n%s",
		next.Short(), next.ShortCommit(), delay.Pod, delay.Reason, lifecycle.RehearsalAdvice, override)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckRehearsal, Reason: reason, RetryAt: delay.RetryAt}}
}

// findUnfinished returns the delay of a revision whose last rehearsal did not finish, or nil.
func (rs *rehearsals) findUnfinished(next state.Revision) *state.Delay {
	delay := rs.store.State().Delays.Find(state.DelayRehearsal)
	if delay == nil || delay.Digest != next.Digest {
		return nil
	}
	return delay
}

// mustFinish reports whether a change waits until its rehearsal has finished.
func (rs *rehearsals) mustFinish(ctx context.Context, p *plan) bool {
	if !rs.isSubjectToRehearsal(p) || rs.mayBeUrgent(p) || !p.changesProgram() {
		return false
	}
	return !p.Fleet.IsConfirmedByPeer(ctx, p.next)
}

// mayBeUrgent reports whether a change may be a repair, or an operator has asked for it at once.
func (rs *rehearsals) mayBeUrgent(p *plan) bool {
	keepsFailing := func(m render.Manifest) bool { return isFailing(rs.store, m) }
	isRepair := len(p.unhealthyPods) > 0 || slices.ContainsFunc(p.listRepairablePods(), keepsFailing)
	return isRepair || p.isReturn || !p.needs(safeguard.FinishedRehearsal)
}

// listRepairablePods returns the Pods whose failure a plan may cure. The API server fails for many other Pods' faults.
func (p *plan) listRepairablePods() render.Manifests {
	server := manifestset.SelectFiles(p.inPlace, []string{manifestset.FindAPIServerFile(p.inPlace)})
	return manifestset.Union(p.listReplacedPods(), server)
}

func (rs *rehearsals) selectUnhealthy(ctx context.Context, pods render.Manifests) render.Manifests {
	if len(pods) == 0 {
		return nil
	}
	unhealthy, _ := rs.node.UnhealthyPods(ctx, pods) // Without evidence, a Pod counts as working.
	return slices.DeleteFunc(slices.Clone(pods), func(m render.Manifest) bool { return unhealthy[m.File] == "" })
}

// program holds what a control plane program is given: its command, its environment and its files. The path of a
// ConfigMap or a Secret has the digest of its content.
type program struct {
	Name    string
	Command []string
	Env     []corev1.EnvVar
	Mounts  []corev1.VolumeMount
	Volumes []corev1.Volume
}

// changesProgram reports whether a plan changes the command, the environment or the files of a control plane program
// that the node runs.
func (p *plan) changesProgram() bool {
	installed := listPrograms(p.inPlace)
	return slices.ContainsFunc(listPrograms(p.rehearsalChange().Incoming), func(next program) bool {
		hasSameName := func(current program) bool { return current.Name == next.Name }
		isSame := func(current program) bool { return equality.Semantic.DeepEqual(current, next) }
		return slices.ContainsFunc(installed, hasSameName) && !slices.ContainsFunc(installed, isSame)
	})
}

func listPrograms(set render.Manifests) (programs []program) {
	for _, m := range set {
		for _, component := range temppod.ListComponents(m.Pod) {
			c := component.Container
			isUnmounted := func(volume corev1.Volume) bool {
				return !slices.ContainsFunc(c.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.Name == volume.Name })
			}
			programs = append(programs, program{
				Name: component.Name, Command: slices.Concat(c.Command, c.Args), Env: c.Env, Mounts: c.VolumeMounts,
				Volumes: slices.DeleteFunc(slices.Clone(m.Pod.Spec.Volumes), isUnmounted),
			})
		}
	}
	return programs
}

// maxUntestedBytes limits the reason for which a Pod has proceeded untested, as the history stores it.
const maxUntestedBytes = 300

// listUntested returns the Pods of a plan whose rehearsal has had no verdict or is overridden, for the history.
func (rs *rehearsals) listUntested(p *plan) (untested []state.UntestedPod) {
	if p.needs(safeguard.Rehearsal) && guard.HasOverride(p.next.Overrides, guard.Rehearsal.OverrideFor(p.next.ContentID)) {
		for _, m := range p.rehearsalChange().Incoming {
			if temppod.HasTest(m) {
				untested = append(untested, state.UntestedPod{Pod: m.String(), Reason: "the fleet file overrides its rehearsal"})
			}
		}
		return untested
	}
	last := rs.store.State().Rehearsal
	if last == nil || last.Digest != p.next.Digest || !rs.isSubjectToRehearsal(p) {
		return nil
	}
	for _, pod := range last.Inconclusive {
		untested = append(untested, state.UntestedPod{Pod: pod.Pod, Reason: sanitize.Message(pod.Reason, maxUntestedBytes)})
	}
	return untested
}
