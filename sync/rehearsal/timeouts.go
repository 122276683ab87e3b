package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file tells whether the node or the commit is the cause of a timeout that more time has not cured.

// TimeoutFactor is how many times the start of a Pod fits into a limit that is ample for it.
const TimeoutFactor = 3

// Shortage returns all that the tests and checks have lacked.
func (r Results) Shortage() (shortage temppod.Shortage) {
	for _, result := range r {
		shortage |= result.Shortage
	}
	return shortage
}

// withTimeout returns a Rehearser for one run of the tests.
func (r *Rehearser) withTimeout(timeout time.Duration) *Rehearser {
	run := *r
	run.TestTimeout = timeout
	return &run
}

// await waits for the verdicts of temporary Pods.
func (r *Rehearser) await(ctx context.Context, pods ...*temppod.Pod) []temppod.Result {
	results := r.Await(ctx, pods, r.Scale(temppod.Timeout))
	for _, pod := range pods {
		r.slowestStart = max(r.slowestStart, pod.Duration)
	}
	return results
}

// judgeTimeouts rehearses the current manifests in place of new ones that have timed out at the longest limit. If those
// time out too, no wait can help. If they finish well within the limit, and the new ones then time out again, the commit
// is the cause. Otherwise the shortage remains, and the commit keeps waiting.
func (r *Rehearser) judgeTimeouts(ctx context.Context, lock *manifestdir.RehearsalLock, change Change, results Results) Results {
	slow := results.listSlow(change)
	if slow == nil {
		return results
	}
	runAgain := func(change Change) Results {
		_ = lock.RemoveAll() // The end of the rehearsal tries again, and reports the error.
		return r.withTimeout(change.Timeout).runTests(ctx, lock, change)
	}
	current := change
	current.Incoming = listPredecessors(change, lists.Map(slow, func(result *Result) string { return result.Pod })...)
	current.Resulting = change.Installed
	current.KeySearch = nil
	baseline := runAgain(current)
	excuse := func(reason string) {
		for _, result := range slow {
			result.Shortage &^= temppod.LacksTime
			result.Message += "; " + reason
		}
	}
	switch {
	case baseline.Shortage().Has(temppod.LacksTime):
		excuse("the current manifests time out too")
	case change.mayNeedAbsentContainers():
		excuse("it may need a container that a rehearsal does not run")
	case baseline.haveFinishedWithin(max(change.Timeout, temppod.Timeout) / TimeoutFactor):
		results = runAgain(change) // The load on the node may have ended between the two.
		for _, result := range results.listSlow(change) {
			result.Verdict = temppod.Failed
			result.Message += fmt.Sprintf("; the current manifests need only %s", baseline[0].SlowestStart.Round(time.Second))
		}
	}
	return results
}

// listSlow returns the results that have timed out, and that can be compared with current manifests. The caller of a
// rehearsal judges a container that its manifest may have kept from starting, by a start test.
func (r Results) listSlow(change Change) (slow []*Result) {
	for i, result := range r {
		isSlow := result.Shortage.Has(temppod.LacksTime) && !result.FailedStart.ImplicatesManifest()
		if isSlow && r.Failure() == nil && listPredecessors(change, result.Pod) != nil {
			slow = append(slow, &r[i])
		}
	}
	return slow
}

// haveFinishedWithin reports whether all programs have started within a duration, and no check has lacked anything.
func (r Results) haveFinishedWithin(limit time.Duration) bool {
	isUnstarted := func(result Result) bool { return result.Verdict != temppod.Passed && !result.HasStarted() }
	return len(r) > 0 && r.Shortage() == 0 && !slices.ContainsFunc(r, isUnstarted) && r[0].SlowestStart <= limit
}

// listPredecessors returns the installed Pods that run a control plane program of some incoming Pods.
func listPredecessors(change Change, pods ...string) (predecessors render.Manifests) {
	for _, m := range change.Incoming {
		if !slices.Contains(pods, m.String()) {
			continue
		}
		for _, next := range temppod.ListComponents(m.Pod) {
			for _, current := range listComponents(change.Installed, next.Name) {
				if predecessors.Of(current.Manifest.File) == nil {
					predecessors = append(predecessors, current.Manifest)
				}
			}
		}
	}
	return predecessors
}

// isTimeout reports whether an outcome is the last error of a probe that has run out of time. A server that keeps
// answering with an error of its own has not.
func isTimeout(outcome error) bool {
	if temppod.VerdictOf(outcome) != "" || errors.As(outcome, new(*exitError)) {
		return false
	}
	return kubeapi.StatusCode(outcome) < http.StatusInternalServerError || temppod.SuggestsOverload(outcome.Error())
}

// findBaselineShortage returns what a repetition with the current manifests has lacked.
func findBaselineShortage(baseline error) temppod.Shortage {
	shortage := temppod.ShortageOf(baseline)
	if isTimeout(baseline) || shortage.Has(temppod.LacksTime) {
		return shortage&^temppod.LacksTime | temppod.LacksBaseline
	}
	return shortage
}
