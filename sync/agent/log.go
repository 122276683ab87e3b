package agent

import (
	"context"
	"regexp"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// waitLogInterval is how often a wait for other nodes is logged. Its message changes at each attempt, and the status
// shows the current one.
const waitLogInterval = 10 * time.Minute

// logState remembers what has been logged, so that a lasting problem is not logged again at every poll.
type logState struct {
	rollback, resume, pin, commit, repair resultLogger

	isDegraded    bool
	hasSaveFailed bool
}

// volatilePattern matches the parts of an error that differ each time: a connection's source port, the name of a
// temporary file, and the current time in an error of crypto/x509.
var volatilePattern = regexp.MustCompile(`[0-9]{5,}|current time [^ ]+`)

// normalizeMessage removes the volatile parts of a message, so that repeated errors compare as equal.
func normalizeMessage(message string) string { return volatilePattern.ReplaceAllString(message, "") }

// resultLogger logs the result of one step of a sync whenever that result changes.
type resultLogger struct {
	lastError    string // lastError is the normalized message that was logged last. It is empty after a success.
	wasWaiting   bool   // wasWaiting is true if that message described a wait.
	commit       string
	waitFor      string // waitFor is the kind of wait for other nodes that was logged last.
	waitLoggedAt time.Time
}

// forCommit sets the commit that the next result is about. The wait of a new commit is always logged.
func (l *resultLogger) forCommit(commit string) *resultLogger {
	if commit != "" && commit != l.commit {
		l.commit = commit
		l.waitFor = ""
	}
	return l
}

func (l *resultLogger) logResult(ctx context.Context, log logrus.FieldLogger, result Result) {
	log = log.WithField("outcome", result.Outcome)
	err := result.Err
	// A refusal by a preflight check is routine, but an untrusted commit may be an attack.
	isRoutine := result.waitReason() != nil || result.Outcome == lifecycle.Refused && !isRefusedBySource(err)
	switch {
	case err == nil && l.wasWaiting:
		l.lastError = ""
		l.wasWaiting = false
	case err == nil && l.lastError != "":
		log.Info("recovered from the previous error")
		l.lastError = ""
	case err == nil:
		log.Debug("step succeeded")
	case result.Outcome == lifecycle.Degraded || result.Outcome == lifecycle.RolledBack:
		log.WithError(err).Debug("unhealthy") // logDegraded and package rollout log the details.
	case result.isSuperseded() || isSuperseded(ctx):
		log.WithError(err).Debug("superseded")
	case ctx.Err() != nil:
		log.Info(err)
	case normalizeMessage(err.Error()) == l.lastError:
		log.WithError(err).Debug("same error as before")
	case l.shouldSuppressWait(result.waitReason()):
		log.WithError(err).Debug("still waiting")
	case isRoutine:
		l.lastError = normalizeMessage(err.Error())
		l.wasWaiting = result.waitReason() != nil
		log.Info(err)
	default:
		l.wasWaiting = false
		l.lastError = normalizeMessage(err.Error())
		log.Error(err)
	}
}

// shouldSuppressWait reports whether the same wait for other nodes was logged recently. If not, it records the wait as
// logged.
func (l *resultLogger) shouldSuppressWait(waits *state.Wait) bool {
	if waits == nil || !rollout.DependsOnOtherNodes(*waits) {
		l.waitFor = ""
		return false
	}
	if l.waitFor == waits.Check && time.Since(l.waitLoggedAt) < waitLogInterval {
		return true
	}
	l.waitFor = waits.Check
	l.waitLoggedAt = time.Now()
	return false
}

// logDegraded logs when the node becomes degraded, and when it recovers. The reason changes with each health check,
// and the status shows the current one.
func (a *Agent) logDegraded(result Result) {
	isDegraded := result.Outcome == lifecycle.Degraded || a.Store.State().Phase() == lifecycle.PhaseDegraded
	switch {
	case isDegraded && !a.logged.isDegraded:
		a.Log.WithField("outcome", result.Outcome).Error(result.Err)
	case !isDegraded && a.logged.isDegraded:
		a.Log.WithField("outcome", result.Outcome).Info("no longer degraded")
	}
	a.logged.isDegraded = isDegraded
}
