package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/pause"
	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/status"
)

var errNewer = errors.New("another revision replaces the change that is being rolled back")

// attended does something that may take minutes, and meanwhile looks out for a newer commit. It is let go for one if it is
// the way back of a bad revision: whoever pushes the fix must not wait for that to end first. A change that is not failing
// comes to its end before a newer commit begins. It is let go for an operator who wants another revision, too.
func (a *Agent) attended(ctx context.Context, q request, do func(context.Context, request) (rollout.Outcome, error)) (rollout.Outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a.steering.attend(cancel)
	if a.RollbackPoll == 0 {
		return do(ctx, q)
	}
	looking, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() { a.pollForFix(looking, cancel, q.alone) })
	outcome, err := do(ctx, q)
	stop()
	polling.Wait()
	if outcome == rollout.Interrupted && errors.Is(context.Cause(ctx), errNewer) {
		err = fmt.Errorf("%w: %w", errNewer, err)
	}
	return outcome, err
}

// pollForFix cancels with errNewer once there is a revision that may replace a failing change, and that can be begun. Other nodes have a say in that, but where
// this one goes alone.
func (a *Agent) pollForFix(ctx context.Context, cancel context.CancelCauseFunc, alone bool) {
	for pause.For(ctx, a.RollbackPoll) {
		failing := a.Rollout.Failing()
		if failing == nil {
			continue
		}
		next, err := a.replacement(ctx, failing)
		if err != nil || !failing.MayReplace(next) || !a.letGo.mayTry(failing, next) || !a.hasImages(ctx, failing, next) || !alone && a.isOpposed(ctx, next) {
			continue
		}
		a.letGo.done, a.letGo.isNew = true, true
		a.Log.WithField("commit", next.ShortCommit()).WithField("digest", next.Short()).Info(errNewer)
		cancel(errNewer)
		return
	}
}

// replacement is what the node is to run instead of a failing change: the revision that an operator wants, unless the way back leads there, else what Git names.
func (a *Agent) replacement(ctx context.Context, failing *rollout.Failing) (history.Revision, error) {
	if digest := a.ordered(); digest != "" && !failing.State.ReturnsTo(digest) {
		return a.History.Load(digest)
	}
	return a.Prepare(ctx)
}

// isOpposed reports whether other nodes have something against a commit, be it that one of them only backs off from it: what this node returns to is mostly
// healthy. What an operator wants of this very node is no matter of theirs.
func (a *Agent) isOpposed(ctx context.Context, next history.Revision) bool {
	return a.Fleet != nil && !next.Kept && a.Fleet.Against(ctx, status.Node{Wanted: &next.Origin, Place: &next.Place}) != nil
}

// leftInVain reports, once, whether a way back was let go for a revision that could not be begun after all. An unhealthy node does not wait for the next sync.
func (a *Agent) leftInVain() bool {
	change, isNew := a.History.State().InProgress, a.letGo.isNew
	a.letGo.isNew = false
	return isNew && change != nil && change.RolledBack() && change.Problem() == ""
}

var errOther = errors.New("another commit is named by Git now")

// current polls once more before a revision is begun that has waited, for others or for its images: somebody may have pushed a fix since, or have
// taken the commit away. A server that does not answer keeps nothing back.
func (a *Agent) current(ctx context.Context, next history.Revision) error {
	if next.Kept || a.fetched != nil && time.Since(a.fetchedAt) < recently {
		return nil
	}
	a.alive(a.LongestLook)
	defer a.alive(0)
	var err error
	switch a.poll, err = a.fetch(ctx, alone); {
	case err == nil && a.fetched.Hash == next.Commit:
		return a.accept()
	case err != nil && !refused(err):
		return nil
	}
	return errOther
}

// recently is how old an answer of Git may be by which a change is begun.
const recently = 30 * time.Second

// letGo is for which commit a way back was last let go, or was about to be.
type letGo struct {
	change, digest string
	done           bool
	isNew          bool      // and nobody has seen yet what came of it
	again          time.Time // when its images are asked for again
}

// mayTry reports whether a commit is worth it: a way back is let go once for each, since what speaks against a commit may
// show only when it is applied, and an image that is missing is asked for once a minute.
func (l *letGo) mayTry(failing *rollout.Failing, next history.Revision) bool {
	change := failing.Change.To.Digest + failing.Change.Started.String()
	if l.change != change || l.digest != next.Digest {
		*l = letGo{change: change, digest: next.Digest}
	}
	if l.done || time.Now().Before(l.again) {
		return false
	}
	l.again = time.Now().Add(time.Minute)
	return true
}

// hasImages pulls what the newer commit needs while the way back goes on: a pull must not keep an unhealthy node waiting.
func (a *Agent) hasImages(ctx context.Context, failing *rollout.Failing, next history.Revision) bool {
	return a.Rollout.Node.Pull(ctx, slices.DeleteFunc(slices.Clone(next.Manifests), failing.Knows)) == nil
}
