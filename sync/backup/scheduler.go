package backup

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

const (
	// checkInterval is the longest time that the scheduler sleeps. A timer does not notice when the clock is set.
	checkInterval = time.Minute
	// retryInterval is the time after which a failed backup or copy is repeated, unless the schedule comes first.
	retryInterval = 10 * time.Minute
	// maxStagger is the longest time between the backups of two members.
	maxStagger = 5 * time.Minute
	// startupTimeout is how long a member may take to start, and startupInterval how often it is queried meanwhile.
	startupTimeout  = 5 * time.Minute
	startupInterval = 5 * time.Second
	// copyHeadStart is how long a drill waits for new copies, whose results cannot be recorded while it runs.
	copyHeadStart = 10 * time.Second
	// drillInterval is the time between drills. After one that has not passed, a newer backup gets drillRetryInterval.
	drillInterval      = 24 * time.Hour
	drillRetryInterval = time.Hour
)

// Scheduler takes, copies and drills backups on the configured schedule. It runs beside the agent's loop, so that neither
// waits for the other, and derives what is due from the stored record.
type Scheduler struct {
	Manager *Manager
	// Schedule is nil if there is none.
	Schedule cron.Schedule
	// SkipsDrills is true if the agent must not start temporary Pods.
	SkipsDrills bool

	drillNotBefore time.Time
	copies         sync.WaitGroup

	mutex sync.Mutex
	// activeSince is when this process first found a member among the manifests.
	activeSince time.Time
	cancelDrill context.CancelCauseFunc
	// targets and changes are valid after initTargets. The channel wakes Run after a change of the settings.
	targets []*target
	changes chan struct{}
}

// Run runs the schedule until ctx is done.
func (s *Scheduler) Run(ctx context.Context) {
	defer s.copies.Wait()
	_, changes := s.listTargets()
	for ctx.Err() == nil {
		s.refreshRecord(ctx)
		s.runUntilChange(ctx, changes)
	}
}

// refreshRecord reports a step in which the last agent was killed, drops the results of removed destinations, and remembers the
// retentions of the others.
func (s *Scheduler) refreshRecord(ctx context.Context) {
	m := s.Manager
	if m.Record() == nil {
		return
	}
	err := m.update(ctx, func(o *operation) error {
		if len(m.config().Destinations) == 0 {
			return nil
		}
		o.loadLedger(ctx)
		return o.saveLedger()
	})
	if err != nil && ctx.Err() == nil { // The next backup has the same error, and reports it.
		m.Log.WithError(err).Warn("failed to update the record of the backups")
	}
}

// runUntilChange runs the schedule until the settings change or ctx is done. Without a schedule, it makes one attempt to copy the
// newest backup to each destination with new settings.
func (s *Scheduler) runUntilChange(ctx context.Context, changes <-chan struct{}) {
	for {
		delay := checkInterval
		if s.Schedule != nil {
			delay = min(max(s.runOnce(ctx), time.Second), checkInterval)
		} else {
			s.startCopies(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-changes:
			return
		case <-time.After(delay):
		}
	}
}

// runOnce does the work that is due, and returns the time until the next backup. Failures are recorded and become warnings.
func (s *Scheduler) runOnce(ctx context.Context) time.Duration {
	m := s.Manager
	offset, err := s.findOffset(ctx)
	if errors.Is(err, etcd.ErrNoMember) {
		s.setActiveSince(time.Time{})
		return checkInterval
	}
	since := s.setActiveSince(time.Now())
	// A member that is down is reported only if that lasts, because it is still starting after a boot.
	if err != nil && time.Since(since) < startupTimeout {
		return startupInterval
	}
	if !time.Now().Before(s.nextAttempt(m.readRecord().Local, since, offset)) && !m.isChanging() {
		_, _ = m.Take(ctx)
	}
	copies := s.startCopies(ctx)
	canDrill := !s.SkipsDrills && !m.isChanging() && time.Now().After(s.drillNotBefore)
	if canDrill && s.isDrillDue(m.readRecord()) {
		awaitAll(ctx, copies, copyHeadStart)
		if !s.drill(ctx) {
			s.drillNotBefore = time.Now().Add(retryInterval) // A rollout often has several steps.
		}
	}
	return time.Until(s.nextAttempt(m.readRecord().Local, since, offset))
}

// startCopies starts the copies that are due and not in progress. It returns a channel for each, which is closed at its end.
func (s *Scheduler) startCopies(ctx context.Context) (ends []<-chan struct{}) {
	for _, target := range s.findDueTargets(s.Manager.readRecord()) {
		if s.Schedule == nil && (!target.isNew.Load() || s.Manager.isWorker()) {
			continue
		}
		if end := s.startCopy(ctx, target); end != nil {
			ends = append(ends, end)
		}
	}
	return ends
}

// startCopy starts a copy that ends with its target. It returns a channel that is closed at its end, or nil if it has not started.
func (s *Scheduler) startCopy(ctx context.Context, target *target) <-chan struct{} {
	ctx, cancel := context.WithCancel(ctx)
	stopWatching := context.AfterFunc(target.lifetime, cancel)
	finish := func() {
		if wasReplaced := !stopWatching(); wasReplaced { // The next target has waited for the claim.
			_, changes := s.listTargets()
			wait.Wake(changes)
		}
		cancel()
	}
	t, err := s.Manager.startTransfer(ctx, target.Destination, false)
	if !errors.Is(err, errClaimed) {
		target.isNew.Store(false)
	}
	if err != nil {
		finish()
		return nil
	}
	end := make(chan struct{})
	s.copies.Go(func() {
		defer close(end)
		defer finish()
		_, _ = t.run(ctx) //nolint:errcheck // The record has the error.
	})
	return end
}

// awaitAll waits until all channels are closed, or the timeout expires.
func awaitAll(ctx context.Context, channels []<-chan struct{}, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, channel := range channels {
		select {
		case <-channel:
		case <-ctx.Done():
		}
	}
}

// setActiveSince sets the time unless it is set already, or clears it. It returns the result.
func (s *Scheduler) setActiveSince(t time.Time) time.Time {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if t.IsZero() || s.activeSince.IsZero() {
		s.activeSince = t
	}
	return s.activeSince
}

// findOffset returns this node's offset from the schedule, together with an error if its etcd does not respond.
func (s *Scheduler) findOffset(ctx context.Context) (time.Duration, error) {
	m := s.Manager
	switch _, member, err := m.FindMember(); {
	case errors.Is(err, etcd.ErrExternal): // No list of members orders these nodes, so their names spread them.
		const places = 60
		next := s.Schedule.Next(time.Now())
		_, _, err = m.QueryEtcd(ctx)
		return time.Duration(crc32.ChecksumIEEE([]byte(m.Node))%places) * min(s.Schedule.Next(next).Sub(next), maxStagger) / places, err
	case err != nil:
		return 0, err
	default:
		membership, err := m.Etcd.Membership(ctx, member.Pod)
		return s.stagger(membership), err
	}
}

// stagger returns a member's offset from the schedule. All members sort the same list, so they need no coordination.
func (s *Scheduler) stagger(membership etcd.Membership) time.Duration {
	index := slices.IndexFunc(membership.Members, func(member etcd.Member) bool { return member.ID == membership.Local })
	if index < 0 {
		return 0
	}
	next := s.Schedule.Next(time.Now())
	return time.Duration(index) * min(s.Schedule.Next(next).Sub(next)/time.Duration(len(membership.Members)), maxStagger)
}

// nextAttempt returns when to take the next backup. The first one, and one that was missed, are taken at the offset.
func (s *Scheduler) nextAttempt(local state.BackupTarget, since time.Time, offset time.Duration) time.Time {
	due := since.Add(offset)
	if local.Last != nil && !local.Last.Time.After(time.Now()) {
		due = latest(due, nextBackup(s.Schedule, local.Last.Time, offset))
	}
	if failure := local.Failure; failure != nil && !failure.Time.After(time.Now()) {
		retry := failure.Time.Add(retryInterval)
		if scheduled := nextBackup(s.Schedule, failure.Time, offset); scheduled.Before(retry) {
			retry = scheduled
		}
		due = latest(due, retry)
	}
	return due
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// findDueTargets returns the targets that lack the newest backup or have failed, unless they have just failed on it with the
// same settings.
func (s *Scheduler) findDueTargets(record state.Backups) []*target {
	newest := record.Local.Last
	targets, _ := s.listTargets()
	return slices.DeleteFunc(targets, func(t *target) bool {
		result := record.Destinations[t.String()]
		switch {
		case newest == nil:
			return true
		case result.Failure != nil:
			hasJustFailed := time.Since(result.Failure.Time).Abs() < retryInterval && !newest.Time.After(result.Failure.Time)
			return hasJustFailed && !t.isNew.Load()
		default:
			return isCopyOf(result.Last, *newest)
		}
	})
}

func (s *Scheduler) isDrillDue(record state.Backups) bool {
	newest, last := record.Local.Last, record.Drill
	switch {
	case newest == nil || last == nil:
		return newest != nil
	case last.Verdict == string(temppod.Inconclusive) && !last.LacksOnlyServer && s.isBeforeEndOfStartup(last.Time):
		return time.Since(last.Time) >= startupTimeout // After a boot, etcd responds before the kubelet runs temporary Pods.
	case last.Verdict != string(temppod.Passed) && !last.LacksOnlyServer && last.Backup != newest.Name:
		return time.Since(last.Time).Abs() >= drillRetryInterval
	default:
		return time.Since(last.Time).Abs() >= drillInterval
	}
}

// isBeforeEndOfStartup reports whether a time is less than startupTimeout after the start of the schedule. That includes earlier
// starts, because a node may boot twice in a row.
func (s *Scheduler) isBeforeEndOfStartup(t time.Time) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return t.Sub(s.activeSince) < startupTimeout
}

// drill runs a drill, and reports whether it has a result.
func (s *Scheduler) drill(ctx context.Context) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.mutex.Lock()
	s.cancelDrill = cancel
	s.mutex.Unlock()
	_, err := s.Manager.Verify(ctx, "", nil)
	return err == nil
}

// InterruptDrill ends a scheduled drill, so that the rehearsal of a change need not wait for it. The drill is repeated later.
func (s *Scheduler) InterruptDrill() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.cancelDrill != nil {
		s.cancelDrill(ErrChanging)
	}
}

// NextDue returns the scheduled time after the last backup. It is zero if there is none, or if the schedule is not running.
func (s *Scheduler) NextDue(record *state.Backups) time.Time {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.activeSince.IsZero() || record == nil || record.Local.Last == nil {
		return time.Time{}
	}
	return nextBackup(s.Schedule, record.Local.Last.Time, 0).UTC()
}
