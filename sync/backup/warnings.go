package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// Advise returns the problems in the results of a node's backups, which may be nil.
func (c Config) Advise(record *state.Backups) (advice []lifecycle.Advice) {
	if record == nil {
		return nil
	}
	const retryFix = "fix the cause, and run `perch etcd backup`"
	if failure := record.Local.Failure; failure != nil {
		advice = append(advice, lifecycle.Advice{Problem: "the last backup failed", Detail: failure.Message, Fix: retryFix})
	}
	if len(record.Omitted) > 0 {
		advice = append(advice, lifecycle.Advice{
			Problem: "the last backup lacks " + strings.Join(record.Omitted, ", "),
			Fix:     "mount only the files that the Pods need, or let the service read them; or back them up in another way, and list them in backup.exclude",
		})
	}
	for _, destination := range c.Destinations {
		if failure := record.Destinations[destination.String()].Failure; failure != nil {
			advice = append(advice, lifecycle.Advice{Problem: fmt.Sprintf("the last copy to %s failed", destination), Detail: failure.Message, Fix: retryFix})
		}
	}
	advice = append(advice, c.AdviseOnSafety(record)...)
	if drill := record.Drill; drill != nil && drill.Verdict != string(temppod.Passed) && !drill.LacksOnlyServer {
		outcome := "was " + strings.ToLower(drill.Verdict)
		if drill.Verdict == string(temppod.Failed) {
			outcome = "failed"
		}
		advice = append(advice, lifecycle.Advice{
			Problem: "the last restore drill " + outcome,
			Detail:  drill.Message,
			Fix:     "fix the cause, and run `perch etcd backup` and `perch etcd verify`",
		})
	}
	return advice
}

// AdviseOnSafety returns the problems that remain although a backup and its copies have succeeded.
func (c Config) AdviseOnSafety(record *state.Backups) (advice []lifecycle.Advice) {
	if reset := record.Reset; reset != nil {
		advice = append(advice, lifecycle.Advice{
			Problem: "etcd may have lost its data after the backup " + reset.Backup,
			Detail:  reset.Reason + " without a restore",
			Fix:     "restore one of the backups that `perch etcd backups` lists as kept; if the change was intended, delete that backup and the older local ones, and run `perch etcd backup`",
		})
	}
	for _, destination := range c.Destinations {
		target := record.Destinations[destination.String()]
		if target.IsOnNode {
			advice = append(advice, lifecycle.Advice{
				Problem: fmt.Sprintf("the destination %s is on this node's own disk, so its copies would be lost with the node", destination),
				Fix:     "mount a share there, and run `perch etcd backup`",
			})
		}
		if target.KeepsVersions {
			advice = append(advice, lifecycle.Advice{
				Problem: fmt.Sprintf("retention frees no space in %s, because the bucket has versioning", destination),
				Fix:     "add a lifecycle rule that expires noncurrent versions, and let the credentials read it; or set retention: {count: 0} for this destination",
			})
		}
	}
	return advice
}

// Advise returns the problems in the results of the backups, and whether a backup is overdue without having failed.
func (s *Scheduler) Advise(record *state.Backups) []lifecycle.Advice {
	advice := s.Manager.config().Advise(record)
	// A node that has become a worker takes no further backup, so nothing else would end these warnings.
	if len(advice) > 0 && s.Manager.isWorker() {
		return nil
	}
	s.mutex.Lock()
	since := s.activeSince
	s.mutex.Unlock()
	var local state.BackupTarget
	if record != nil {
		local = record.Local
	}
	if !since.IsZero() && local.Failure == nil && time.Since(s.nextAttempt(local, since, 0)) > state.BackupOverdueDelay {
		advice = append(advice, lifecycle.Advice{
			Problem: "a scheduled backup is overdue",
			Fix:     "check `perch status` for a change that does not end, and the files that the Pods use for a share that hangs",
		})
	}
	return advice
}
