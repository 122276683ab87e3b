package agent

import (
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

// reporter logs the result of one step of a sync, but only if it has changed: the loop meets the same error at every poll.
type reporter struct {
	last  string    // the wording of what was logged last; empty after a success
	waits string    // what the revision was logged to wait for, if that is other nodes
	since time.Time // when
	about string    // the commit
}

// volatile matches the parts of an error that differ each time: a connection's source port, the name of a temporary file, and the current time in an error
// of crypto/x509.
var volatile = regexp.MustCompile(`[0-9]{5,}|current time [^ ]+`)

// wording is an error's text without these parts.
func wording(text string) string { return volatile.ReplaceAllString(text, "") }

// patience is how often to log a wait for other nodes. Their names and times change at each try; the status has the latest.
const patience = 10 * time.Minute

// of sets the commit. A new commit's wait is logged even if the previous one waited for the same thing.
func (r *reporter) of(commit string) *reporter {
	if commit != "" && commit != r.about {
		r.about, r.waits = commit, ""
	}
	return r
}

func (r *reporter) report(ctx context.Context, log logrus.FieldLogger, outcome lifecycle.Outcome, err error) {
	log = log.WithField("outcome", outcome)
	switch {
	case err == nil && r.last != "":
		log.Info("works again")
		r.last = ""
	case err == nil:
		log.Debug("nothing is wrong")
	case outcome == lifecycle.Degraded || outcome == lifecycle.RolledBack:
		log.WithError(err).Debug("unhealthy") // the first is logged by reportDegraded, the second step by step
	case ctx.Err() != nil, errors.Is(err, errNewer):
		log.Info(err) // stopped, or aborted for a newer commit: nothing is wrong
	case wording(err.Error()) == r.last:
		log.WithError(err).Debug("as before")
	case r.stillWaits(err):
		log.WithError(err).Debug("waits still")
	case waits(err) != nil, outcome == lifecycle.Refused && !refused(err): // a commit that nobody trusts is an alarm, not a state
		r.last = wording(err.Error())
		log.Info(err)
	default:
		r.last = wording(err.Error())
		log.Error(err)
	}
}

// stillWaits reports whether the same wait was logged a short time ago.
func (r *reporter) stillWaits(err error) bool {
	w := waits(err)
	if w == nil || !rollout.DependsOnOtherNodes(*w) {
		r.waits = ""
		return false
	}
	if r.waits == w.For && time.Since(r.since) < patience {
		return true
	}
	r.waits, r.since = w.For, time.Now()
	return false
}

// reportDegraded logs when a node becomes degraded, and when it recovers. The reason changes with each health check; the status has the latest.
func (a *Agent) reportDegraded(outcome lifecycle.Outcome, err error) {
	now := outcome == lifecycle.Degraded || a.History.State().Phase() == lifecycle.PhaseDegraded
	switch {
	case now && !a.degraded:
		a.Log.WithField("outcome", outcome).Error(err)
	case !now && a.degraded:
		a.Log.WithField("outcome", outcome).Info("no longer degraded")
	}
	a.degraded = now
}
