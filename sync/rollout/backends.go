package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file delays a commit whose API server has found one of its backends down in a rehearsal. The backend may be down
// only for now, so the commit is not blamed.

// backendRetryInterval is the time between two rehearsals of such a commit. Each takes a rollout slot, and two API servers.
const backendRetryInterval = 5 * time.Minute

// backend is a server without which an API server is healthy, but fails its clients.
type backend struct {
	delay state.DelayCheck
	// rehearsalCheck is the check of the rehearsal whose override ends the wait.
	rehearsalCheck string
	// findFailure returns the failure in a result, and whether the result says anything about the backend.
	findFailure func(rehearsal.Result) (failure string, hasVerdict bool)
	// These are the parts of the message.
	problem, remedy, overridePurpose string
}

var backends = []backend{
	{
		delay:           state.DelayAdmissionBackend,
		rehearsalCheck:  rehearsal.CheckNewPods,
		findFailure:     findAdmissionFailure,
		problem:         "its API server cannot reach an admission backend",
		remedy:          "start the backend, or push its correct address",
		overridePurpose: "to apply it anyway, and get no new Pods for now",
	},
	{
		delay:          state.DelayAuthorizer,
		rehearsalCheck: rehearsal.CheckAuthorizers,
		findFailure:    findAuthorizerFailure,
		problem:        "an authorizer of its API server does not work",
		remedy: "start the authorization webhook, push its correct address, or make it allow or deny the unknown user " +
			temppod.OrdinaryUser,
		overridePurpose: "to skip this check, which may lock out administrators, but not the agent",
	},
}

func findAdmissionFailure(result rehearsal.Result) (failure string, hasVerdict bool) {
	return result.BackendRefusal, result.HasAdmissionVerdict
}

func findAuthorizerFailure(result rehearsal.Result) (failure string, hasVerdict bool) {
	return result.AuthorizerFailure, result.HasWorkingAuthorizers || result.AuthorizerFailure != ""
}

// checkBackends delays a revision whose last rehearsal has found a backend down, until it is due for another.
func (rs *rehearsals) checkBackends(_ context.Context, p *plan) error {
	for _, b := range backends {
		delay := b.findDelay(rs.store.State().Delays, p.next)
		if !delay.IsPending() || !rs.needsRehearsal(p) {
			continue
		}
		override := guard.RehearsalCheck.OverrideFor(p.next.ContentID, b.rehearsalCheck)
		reason := fmt.Sprintf("revision %s of commit %s is waiting because %s: %s\n"+
			"%s; perch tries again every five minutes, and after `perch retry`\n%s",
			p.next.Short(), p.next.ShortCommit(), b.problem, delay.Reason, b.remedy,
			formatOverrideAdvice(b.overridePurpose, override))
		return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckConnection, Reason: reason, RetryAt: delay.RetryAt}}
	}
	return nil
}

// awaitsBackend reports whether a revision has found a backend down, and no rehearsal has found it working since.
func awaitsBackend(delays state.Delays, next state.Revision) bool {
	return slices.ContainsFunc(backends, func(b backend) bool { return b.findDelay(delays, next) != nil })
}

// findDelay returns the delay that the backend has caused for a revision, or nil.
func (b backend) findDelay(delays state.Delays, next state.Revision) *state.Delay {
	delay := delays.Find(b.delay)
	if delay == nil || delay.Digest != next.Digest || slices.Contains(listOverriddenChecks(next), b.rehearsalCheck) {
		return nil
	}
	return delay
}

// renewDelay returns the backend's delay after a rehearsal of a revision, or nil. One of many attempts is bound to be
// inconclusive, which is no evidence that the backend has started.
func (b backend) renewDelay(delays state.Delays, next state.Revision, results rehearsal.Results) *state.Delay {
	var reason string
	if previous := b.findDelay(delays, next); previous != nil {
		reason = previous.Reason
	}
	for _, result := range results {
		if failure, hasVerdict := b.findFailure(result); hasVerdict {
			reason = failure
			break
		}
	}
	if reason == "" {
		return nil
	}
	delay := state.NewDelay(b.delay, reason, backendRetryInterval)
	delay.Digest = next.Digest
	return delay
}
