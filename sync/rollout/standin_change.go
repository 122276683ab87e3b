package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// This file keeps stand-ins working while a change is in progress. A change can block for many minutes, and its Pods may need a stand-in to become
// healthy at all, for example after a power cut.

// errStandInChanged cancels an installation whose plan is outdated because a stand-in has started or stopped.
var errStandInChanged = errors.New("a stand-in has started or stopped")

// maxInstallRestarts bounds how often stand-ins restart one installation. Each restart renews the health deadline, so a stand-in that keeps starting and
// stopping could otherwise postpone a rollback forever.
const maxInstallRestarts = 8

// useStandInCheck makes blocking steps call the stand-in check of the options. The returned function undoes that.
func (r *Rollout) useStandInCheck(o Options) (restore func()) {
	previous := r.standing.check
	r.standing.check = o.CheckStandIns
	return func() { r.standing.check = previous }
}

// block runs a step that may block for long, and checks the stand-ins meanwhile. The step runs on another goroutine if the node has stand-ins. It must
// hold r.standing.mutex while it uses the manifest directory or the state.
func (r *Rollout) block(ctx context.Context, step func()) {
	next := r.checkStandIns(ctx)
	if next.IsZero() {
		step()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		step()
	}()
	for {
		select {
		case <-done:
			return
		case <-time.After(max(time.Until(next), time.Second)):
			next = r.checkStandIns(ctx)
		}
	}
}

// checkStandIns runs the stand-in check if one is due. It returns when the next one is due, or zero if there is nothing to check.
func (r *Rollout) checkStandIns(ctx context.Context) time.Time {
	s := &r.standing
	if s.check == nil {
		return time.Time{}
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.isBlocked = true
	defer func() { s.isBlocked = false }()
	return s.check(ctx)
}

// pause is wait.For with stand-in checks.
func (r *Rollout) pause(ctx context.Context, duration time.Duration) {
	end := time.Now().Add(duration)
	r.block(ctx, func() { wait.For(ctx, time.Until(end)) })
}

// waitForHealth is Node.Wait with stand-in checks.
func (r *Rollout) waitForHealth(ctx context.Context, want health.Want) (err error) {
	r.block(ctx, func() { err = r.Node.Wait(ctx, want) })
	return err
}

// waitForEnd is Node.Ending with stand-in checks.
func (r *Rollout) waitForEnd(ctx context.Context, old render.Manifest, write func() error) (ended bool, err error) {
	r.block(ctx, func() {
		ended, err = r.Node.Ending(ctx, old, func() error {
			r.standing.mutex.Lock()
			defer r.standing.mutex.Unlock()
			if ctx.Err() != nil && errors.Is(context.Cause(ctx), errStandInChanged) {
				return errStandInChanged
			}
			return write()
		})
	})
	return ended, err
}

// takeSnapshot is Etcd.Snapshot with stand-in checks.
func (r *Rollout) takeSnapshot(ctx context.Context, member render.Manifest) (err error) {
	r.block(ctx, func() { err = r.Etcd.Snapshot(ctx, member) })
	return err
}

// installWithStandIns runs an installation, and restarts it whenever a stand-in starts or stops. An installation is idempotent, and decides at its start
// which stand-ins have to be healthy and which have to be gone.
func (r *Rollout) installWithStandIns(ctx context.Context, in installation) error {
	check := r.standing.check
	defer func() {
		r.standing.check = check
		r.standing.onChange = nil
	}()
	for restarts := 0; ; restarts++ {
		if restarts == maxInstallRestarts {
			r.standing.check = nil
		}
		installCtx, cancel := context.WithCancelCause(ctx)
		r.standing.onChange = func() { cancel(errStandInChanged) }
		err := r.install(installCtx, in)
		isOutdated := errors.Is(context.Cause(installCtx), errStandInChanged)
		cancel(nil)
		if !isOutdated {
			return err
		}
		in.ending = true
	}
}

// startedStandIns returns the files of stand-ins that have started during a change which leaves them as they are. They were not part of the baseline,
// and their health says nothing about the change.
func (t *transaction) startedStandIns(inPlace render.Manifests) []string {
	var started []string
	for _, m := range standInsOf(inPlace) {
		if m.Stamp.Attempt > t.Attempt && has(t.from, m) && has(t.to, m) && !t.heals() {
			started = append(started, m.File)
		}
	}
	return started
}
