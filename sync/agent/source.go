package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Alarms say after what time silence is suspicious: an attacker who holds back commits can keep a node at a vulnerable one. 0: never.
type Alarms struct {
	Unverified time.Duration // source.url has named no commit that this node accepts; a mirror may be an old copy
	Age        time.Duration // the commit that is accepted is older than this
}

// poll is the result of one poll of Git.
type poll struct {
	fetched    *gitsrc.Commit // that it names and this node accepts; nil if there is none
	fetchedAt  time.Time
	isNew      bool // and was not accepted before
	asked      bool // false if the poll was cancelled
	unanswered bool // nobody has answered
	refused    bool // the answer was a commit that this node does not accept
}

// waiting runs a request to Git, which may take long. It may do other work meanwhile, but must not use the source.
type waiting func(ctx context.Context, ask func())

func alone(_ context.Context, ask func()) { ask() }

// fetch polls Git, and checks that the commit may follow the one accepted last.
func (a *Agent) fetch(ctx context.Context, beside waiting) (poll, error) {
	after, err := a.History.Accepted(a.Source.Follows())
	if err != nil {
		return poll{}, err
	}
	var commit *gitsrc.Commit
	beside(ctx, func() { commit, err = a.Source.Fetch(ctx, after) })
	if err != nil {
		stopped := ctx.Err() != nil
		return poll{asked: !stopped, unanswered: !stopped && !refused(err) && !isUnusable(err), refused: refused(err)}, err
	}
	return poll{fetched: commit, fetchedAt: time.Now(), isNew: commit.Accepted != after, asked: true}, nil
}

// accept records the fetched commit durably before it is applied. From then on only its descendants are accepted.
func (a *Agent) accept() error {
	if a.fetched == nil || !a.isNew {
		return nil
	}
	log := a.Log.WithField("commit", a.fetched.Hash[:12])
	if a.fetched.Warning != "" {
		log.Warn(a.fetched.Warning)
	}
	log.WithField("signer", a.fetched.Signer).WithField("subject", a.fetched.Subject).Debug("new commit")
	return a.History.SaveAccepted(a.fetched.Accepted)
}

// refused reports whether Git answered with a commit that this node does not accept. With mirrors only the answer of source.url counts.
func refused(err error) bool { return errors.As(ofFirst(err), new(*gitsrc.Refusal)) }

// OutcomeOf is the outcome of a sync that got this error instead of a commit.
func OutcomeOf(err error) lifecycle.Outcome {
	if refused(err) {
		return lifecycle.Refused
	}
	return lifecycle.Failed
}

// isUnusable reports whether source.url has answered, but the ref is missing, too large or corrupt. Polls do not back off then: a fix must be found
// soon, and the unusable commit is not downloaded again.
func isUnusable(err error) bool {
	first := ofFirst(err)
	return errors.Is(first, gitsrc.ErrNoRef) || errors.Is(first, gitsrc.ErrCorrupt) || errors.As(first, new(*gitsrc.LimitError))
}

func ofFirst(err error) error {
	var several interface{ Unwrap() []error }
	if errors.As(err, &several) {
		return ofFirst(several.Unwrap()[0])
	}
	return err
}

// noteNewest records the newest commit for the status. A failed poll leaves the record as it is.
func (a *Agent) noteNewest(named state.Origin, err error) {
	newest := state.Newest{Commit: named.Commit, Subject: named.Subject, Unusable: text(err)}
	if refusal, is := errors.AsType[*gitsrc.Refusal](ofFirst(err)); is {
		newest.Commit = refusal.Commit
	}
	if newest.Commit != "" {
		a.last.Newest = &newest
	}
}

// reportFallback logs why a mirror is followed, and when that is over.
func (a *Agent) reportFallback(before, now error) {
	switch {
	case wording(text(now)) == wording(text(before)):
	case now == nil:
		a.Log.Info("source.url is followed again, and no mirror")
	case refused(now):
		a.Log.Errorf("a mirror is followed, since source.url names what is refused: %v", now)
	default:
		a.Log.Warnf("a mirror is followed, since source.url gives no commit: %v", now)
	}
}

// watchFreshness records when a commit was last accepted, and raises the alarm when that is too long ago. A mirror's commit is applied, but may be an
// old copy: only source.url shows that there is no newer one.
func (a *Agent) watchFreshness(before time.Time) {
	var fallback error
	if a.newest != nil {
		fallback = a.newest.Fallback
	}
	a.last.Verified = before
	if a.fetched != nil {
		a.reportFallback(fallback, a.fetched.Fallback)
		if fallback = a.fetched.Fallback; fallback == nil {
			a.last.Verified = now()
		}
		a.newest = a.fetched
	}
	if a.newest != nil && a.newest.Hash == a.last.Commit {
		a.last.Signer = a.newest.Signer
	}
	a.last.Missed = a.missed()
	if a.fetched != nil || !a.asked { // else no place gave a commit, and the error says why
		a.last.Fallback, a.last.FallbackRefused = text(fallback), refusalOf(fallback)
	}
	alarm := a.stale()
	switch {
	case alarm != "" && alarm != a.alarm:
		a.Log.Error(alarm)
	case alarm == "" && a.alarm != "":
		a.Log.Info("commits come in again")
	}
	a.alarm, a.last.Alarm = alarm, alarm
}

// missed counts the polls in a row in which source.url gave no acceptable commit, across restarts.
func (a *Agent) missed() int {
	before := a.History.LastSync().Missed
	switch {
	case !a.asked:
		return before
	case a.fetched != nil && a.fetched.Fallback == nil:
		return 0
	}
	return before + 1
}

// stale returns the text of the alarm, if any. The text is the same at each poll.
func (a *Agent) stale() string {
	// A node that was off for days gets a second poll: its network may not be up at the first.
	if limit := a.Alarms.Unverified; limit > 0 && a.last.Missed > 1 && !a.last.Verified.IsZero() && time.Since(a.last.Verified) > limit {
		which, see := "no commit that this node accepts has been seen", "the last error"
		if a.last.Fallback != "" {
			which, see = "no commit that this node accepts has been seen on source.url, but on a mirror alone,", "why the mirror is followed"
		}
		return fmt.Sprintf("%s since %s, which is longer than %s (source.alarms.unverified): it may miss fixes; see %s in `perch status`",
			which, a.last.Verified.Format(time.RFC3339), limit, see)
	}
	if a.Alarms.Age > 0 && a.newest == nil { // the commit that an earlier process has seen may still be the newest
		return a.History.LastSync().Alarm
	}
	if limit := a.Alarms.Age; limit > 0 && time.Since(a.newest.Time) > limit {
		return fmt.Sprintf("the newest commit, %s, is of %s, older than %s (source.alarms.age): "+
			"is somebody holding back newer ones? compare with the repository, or push a commit", a.newest.Hash[:12], a.newest.Time.UTC().Format(time.RFC3339), limit)
	}
	return ""
}

// verified is when a commit was last accepted, by this process or the previous one. Without a record it is now, so that a node which never sees a commit
// raises the alarm, too. A time in the future is ignored: it would silence the alarm until then.
func (a *Agent) verified() time.Time {
	if at := a.last.Verified; !at.IsZero() && !at.After(now()) {
		return at
	}
	if at := a.History.LastSync().Verified; !at.IsZero() && at.Before(now()) {
		return at
	}
	return now()
}
