package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var errNewer = errors.New("another revision replaces the change that is being rolled back")

// interruptible runs a step that may take minutes, and cancels it if an operator chooses another revision. During a rollback it also polls Git, and aborts
// the rollback for a fix. A change that goes forward always ends before a newer commit begins.
func (a *Agent) interruptible(ctx context.Context, q request, do func(context.Context, request) (lifecycle.Outcome, error)) (lifecycle.Outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a.steering.setCancel(cancel)
	if a.RollbackPoll == 0 {
		return do(ctx, q)
	}
	looking, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() { a.pollForFix(looking, cancel, q.alone) })
	outcome, err := do(ctx, q)
	stop()
	polling.Wait()
	if outcome == lifecycle.Interrupted && errors.Is(context.Cause(ctx), errNewer) {
		err = fmt.Errorf("%w: %w", errNewer, err)
	}
	return outcome, err
}

// pollForFix cancels with errNewer once a revision can replace the failing change. Other nodes can object to it, unless this one goes alone.
func (a *Agent) pollForFix(ctx context.Context, cancel context.CancelCauseFunc, alone bool) {
	for wait.For(ctx, a.RollbackPoll) {
		failing := a.Rollout.Failing()
		if failing == nil {
			continue
		}
		next, err := a.replacement(ctx, failing)
		if err != nil || !failing.MayReplace(next) || !a.aborted.mayTry(failing, next) || !a.hasImages(ctx, failing, next) || !alone && a.isOpposed(ctx, next) {
			continue
		}
		a.aborted.done, a.aborted.isNew = true, true
		a.Log.WithField("commit", next.ShortCommit()).WithField("digest", next.Short()).Info(errNewer)
		cancel(errNewer)
		return
	}
}

// replacement is the revision to run instead of a failing change: the operator's, unless the rollback leads there anyway, else the newest commit.
func (a *Agent) replacement(ctx context.Context, failing *rollout.Failing) (state.Revision, error) {
	if digest := a.heldAt(); digest != "" && !failing.State.ReturnsTo(digest) {
		revision, err := a.History.Load(digest)
		revision.Source = state.SourceOperator
		return revision, err
	}
	return a.Prepare(ctx)
}

// isOpposed reports whether another node has blocked a commit, or backs off from it. The latter is enough here, since the rollback will probably
// succeed. Other nodes have no say about a revision that an operator has chosen.
func (a *Agent) isOpposed(ctx context.Context, next state.Revision) bool {
	return a.Fleet != nil && next.Source == state.SourceGit && a.Fleet.Against(ctx, status.Node{Wanted: &next.Origin, Place: &next.Place}) != nil
}

// abortedInVain reports, once, whether a rollback was aborted for a revision that could not be begun. The rollback then goes on at once, not at the next
// sync.
func (a *Agent) abortedInVain() bool {
	change, isNew := a.History.State().InProgress, a.aborted.isNew
	a.aborted.isNew = false
	return isNew && change != nil && change.RolledBack() && change.Problem() == ""
}

var errOther = errors.New("another commit is named by Git now")

// current polls once more before a revision is begun that has waited for a slot or for images. Somebody may have pushed a fix meanwhile, or removed the
// commit. If Git does not answer, the revision is begun.
func (a *Agent) current(ctx context.Context, next state.Revision) error {
	if next.Source != state.SourceGit || a.fetched != nil && time.Since(a.fetchedAt) < recently {
		return nil
	}
	a.alive(a.LongestPoll)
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

// abortedRollback records the revision that a rollback was last aborted for, or was about to be.
type abortedRollback struct {
	change, digest string
	done           bool
	isNew          bool      // and abortedInVain has not been asked since
	again          time.Time // when its images are asked for again
}

// mayTry reports whether to abort a rollback for a revision. That is done once for each revision, since some checks fail only when it is applied. A
// missing image is requested once a minute.
func (l *abortedRollback) mayTry(failing *rollout.Failing, next state.Revision) bool {
	change := failing.Change.To.Digest + failing.Change.Started.String()
	if l.change != change || l.digest != next.Digest {
		*l = abortedRollback{change: change, digest: next.Digest}
	}
	if l.done || time.Now().Before(l.again) {
		return false
	}
	l.again = time.Now().Add(time.Minute)
	return true
}

// hasImages pulls the newer commit's images while the rollback goes on: a pull must not keep an unhealthy node waiting.
func (a *Agent) hasImages(ctx context.Context, failing *rollout.Failing, next state.Revision) bool {
	return a.Rollout.Node.Pull(ctx, slices.DeleteFunc(slices.Clone(next.Manifests), failing.Knows)) == nil
}
