package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
)

// overdueDelay is how long a scheduled backup may wait, for example for a change.
const overdueDelay = 2 * time.Hour

// Advise returns the problems in the results of a node's backups, which may be nil.
func (c Config) Advise(record *state.Backups) (advice []lifecycle.Advice) {
	if record == nil {
		return nil
	}
	const retryFix = "fix the cause, and run `perch etcd backup`"
	if failure := record.Local.Failure; failure != nil {
		advice = append(advice, lifecycle.Advice{Problem: "the last backup failed: " + failure.Message, Fix: retryFix})
	}
	if len(record.Omitted) > 0 {
		advice = append(advice, lifecycle.Advice{
			Problem: "the last backup lacks " + strings.Join(record.Omitted, ", "),
			Fix:     "mount only the files that the Pods need, let root own them, or back them up in another way",
		})
	}
	for _, destination := range c.Destinations {
		if failure := record.Destinations[destination.String()].Failure; failure != nil {
			advice = append(advice, lifecycle.Advice{Problem: fmt.Sprintf("the last copy to %s failed: %s", destination, failure.Message), Fix: retryFix})
		}
	}
	if drill := record.Drill; drill != nil && drill.Verdict != string(rehearsal.Passed) {
		outcome := "was " + strings.ToLower(drill.Verdict)
		if drill.Verdict == string(rehearsal.Failed) {
			outcome = "failed"
		}
		advice = append(advice, lifecycle.Advice{
			Problem: fmt.Sprintf("the last restore drill %s: %s", outcome, drill.Message),
			Fix:     "fix the cause, and run `perch etcd backup` and `perch etcd verify`",
		})
	}
	return advice
}

// Advise returns the problems in the results of the backups, and whether a backup is overdue without having failed.
func (s *Scheduler) Advise(record *state.Backups) []lifecycle.Advice {
	advice := s.Manager.Config.Advise(record)
	s.mutex.Lock()
	since := s.activeSince
	s.mutex.Unlock()
	var local state.BackupTarget
	if record != nil {
		local = record.Local
	}
	if !since.IsZero() && local.Failure == nil && time.Since(s.nextAttempt(local, since, 0)) > overdueDelay {
		advice = append(advice, lifecycle.Advice{
			Problem: "a scheduled backup is overdue",
			Fix:     "check `perch status` for a change that does not end, and the destinations for a share that hangs",
		})
	}
	return advice
}
