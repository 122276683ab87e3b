package agent

import (
	"fmt"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/state"
)

// Alarms are the limits beyond which the absence of new commits is suspicious. An attacker who withholds commits can
// keep a node at a vulnerable revision. Zero disables an alarm.
type Alarms struct {
	// Unverified limits the time since source.url last offered an acceptable commit. Mirrors do not count, because
	// they may be outdated.
	Unverified time.Duration
	// Age limits the age of the newest accepted commit.
	Age time.Duration
}

// freshness raises the alarms.
type freshness struct {
	alarms Alarms
	store  *state.Store
	log    logrus.FieldLogger

	newest      *commitInfo // newest is the last commit that this process has accepted.
	loggedAlarm string
}

// update records when source.url last offered an acceptable commit, and raises the alarm if that was too long
// ago. A commit from a mirror is applied, but only source.url can show that no newer one exists.
func (f *freshness) update(record *syncRecord) {
	last, fetch := &record.last, record.fetch
	var fallback error
	if f.newest != nil {
		fallback = f.newest.fallback
	}
	last.VerifiedAt = record.verifiedAt
	if fetch.commit != nil {
		f.logFallback(fallback, fetch.commit.fallback)
		fallback = fetch.commit.fallback
		if fallback == nil {
			last.VerifiedAt = state.Now()
		}
		f.newest = fetch.commit
	}
	if newest := f.newest; newest != nil && newest.lastChange == last.Commit {
		last.Signer = newest.signer
	}
	last.FetchFailure = trackFetchFailure(f.store.LastSync().FetchFailure, fetch)
	last.MissedPolls = countMissedPolls(f.store.LastSync().MissedPolls, fetch)
	if fetch.commit != nil || !fetch.isComplete { // Otherwise the mirrors failed too, and the sync's error reports that.
		last.Fallback = errorText(fallback)
		last.FallbackRefusal = refusalOfError(fallback)
	}
	last.Alarm = f.alarmMessage(*last)
	switch {
	case last.Alarm != "" && last.Alarm != f.loggedAlarm:
		f.log.Error(last.Alarm)
	case last.Alarm == "" && f.loggedAlarm != "":
		f.log.Info("the source is up to date again")
	}
	f.loggedAlarm = last.Alarm
}

// logFallback logs when the agent switches to a mirror, and when it switches back.
func (f *freshness) logFallback(previous, current error) {
	switch {
	case normalizeMessage(errorText(current)) == normalizeMessage(errorText(previous)):
	case current == nil:
		f.log.Info("switched back from a mirror to source.url")
	case isRefusedBySource(current):
		f.log.Errorf("using a mirror because the commit from source.url was refused: %v", current)
	default:
		f.log.Warnf("using a mirror because fetching from source.url failed: %v", current)
	}
}

// countMissedPolls returns the number of consecutive polls in which source.url offered no acceptable commit.
func countMissedPolls(previous int, fetch fetchResult) int {
	switch {
	case !fetch.isComplete:
		return previous
	case fetch.commit != nil && fetch.commit.fallback == nil:
		return 0
	default:
		return previous + 1
	}
}

// alarmMessage returns the message of the active alarm, or an empty string. The message is the same at each poll.
func (f *freshness) alarmMessage(last state.LastSync) string {
	newest := f.newest
	isUnverified := f.alarms.Unverified > 0 && !last.VerifiedAt.IsZero() && time.Since(last.VerifiedAt) > f.alarms.Unverified
	// A node that was powered off for days gets a second poll, because its network may not be up for the first.
	if isUnverified && last.MissedPolls > 1 {
		problem := "no acceptable commit has been fetched"
		details := "the last error"
		if last.Fallback != "" {
			problem = "acceptable commits have come only from a mirror, not from source.url,"
			details = "the reason for using the mirror"
		}
		return fmt.Sprintf("%s since %s, more than %s ago (source.alarms.unverified); this node may be missing fixes; see %s in `perch status`",
			problem, last.VerifiedAt.Format(time.RFC3339), f.alarms.Unverified, details)
	}
	switch {
	case f.alarms.Age == 0:
		return ""
	case newest == nil: // The commit that an earlier process fetched may still be the newest.
		return f.store.LastSync().Alarm
	case time.Since(newest.time) > f.alarms.Age:
		return fmt.Sprintf("the newest commit, %s, dates from %s and is older than %s (source.alarms.age); "+
			"newer commits may be withheld from this node; compare it with the repository, or push a commit",
			state.Origin{Commit: newest.hash}.ShortCommit(), newest.time.UTC().Format(time.RFC3339), f.alarms.Age)
	default:
		return ""
	}
}

// lastVerifiedAt returns when source.url last offered an acceptable commit, according to the record of this process or
// the stored one. Without a record it returns the current time, so that a node that never fetches a commit also raises
// the alarm. A time in the future is ignored, because it would silence the alarm until then.
func lastVerifiedAt(own, stored state.LastSync) time.Time {
	for _, verified := range []time.Time{own.VerifiedAt, stored.VerifiedAt} {
		if !verified.IsZero() && !verified.After(state.Now()) {
			return verified
		}
	}
	return state.Now()
}
