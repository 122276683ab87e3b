// Package pulls pulls the images of a change, and keeps those that stand-ins and rollbacks depend on.
package pulls

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/standins"
	"github.com/perch-gitops/perch/sync/state"
)

// These constants bound the delay between attempts to pull the images of a revision.
const (
	initialPullBackoff = 10 * time.Second
	MaxBackoff         = 5 * time.Minute
)

// Runtime pulls images; see images.Puller.
type Runtime interface {
	// Pull ensures that all images of the given Pods are present on the node.
	Pull(ctx context.Context, set render.Manifests) error
	// FindMissingImages returns the images of the given Pods that the kubelet cannot use without a pull. It contacts no
	// registry.
	FindMissingImages(ctx context.Context, set render.Manifests) ([]images.Missing, error)
}

// Waiter keeps the node's stand-ins and volumes working during a slow step.
type Waiter interface {
	RunBlocking(ctx context.Context, step func())
	Sleep(ctx context.Context, duration time.Duration)
	ReportProgress(step string)
}

// Config holds the dependencies and settings of a Manager.
type Config struct {
	Dir      *manifestdir.Dir
	Store    *state.Store
	Ledger   *ledger.Ledger
	Runtime  Runtime
	StandIns *standins.Manager
	Waiter   Waiter
	Log      logrus.FieldLogger
	// KubeletPullsImages is true if runtime.pullImages is false. Runtime.Pull then only checks the images.
	KubeletPullsImages bool
}

// Manager keeps the images of Pods and stand-ins on the node, during changes and between them.
type Manager struct {
	config Config

	pullBackoff pullBackoff
	// isWaitingForPull is true during PullWithin.
	isWaitingForPull atomic.Bool

	// checkedAt is zero until this process has completed a check between changes.
	checkedAt time.Time
	// digest is the revision that was confirmed at that time.
	digest   string
	warnings []state.Warning
	// standIns is keyed by the digest of the manifest.
	standIns map[string]*standInPull
}

// NewManager returns a Manager.
func NewManager(config Config) *Manager { return &Manager{config: config} }

// pullBackoff tracks the revision whose images could not be pulled. The registry may recover, so the revision is not
// blocked and only the pull backs off. The zero value tracks no revision.
type pullBackoff struct {
	digest  string
	err     error
	retryAt time.Time
	delays  *backoff.ExponentialBackOff
	// since is the time of the first failure.
	since time.Time
}

// checkBackoff returns the last error if the pull for a revision is still backing off.
func (b *pullBackoff) checkBackoff(digest string) error {
	if b.digest == digest && time.Now().Before(b.retryAt) {
		return b.err
	}
	return nil
}

// recordFailure schedules the next pull for a revision and returns the error that refuses it until then.
func (b *pullBackoff) recordFailure(next state.Revision, err error) error {
	if b.digest != next.Digest {
		// No jitter is needed, because the nodes already poll at different times.
		delays := &backoff.ExponentialBackOff{InitialInterval: initialPullBackoff, MaxInterval: MaxBackoff, Multiplier: 2}
		*b = pullBackoff{digest: next.Digest, delays: delays, since: time.Now()}
	}
	b.retryAt = time.Now().Add(b.delays.NextBackOff())
	b.err = fmt.Errorf("revision %s of commit %s was not started: %w; nothing was changed on this node; "+
		"it will be retried automatically within a few minutes; if the registry stays out of reach, load the image into the runtime, and run `perch retry`", next.Short(), next.ShortCommit(), err)
	return b.err
}

func (b *pullBackoff) reset() { *b = pullBackoff{} }

// SetDesired records the revision that Git currently specifies. Pulls for any other revision are no longer retried.
func (i *Manager) SetDesired(revision state.Revision) {
	if i.pullBackoff.digest != revision.Digest {
		i.pullBackoff.reset()
	}
}

// PendingPullDigest returns the digest of the revision whose image pull will be retried, or an empty string.
func (i *Manager) PendingPullDigest() string { return i.pullBackoff.digest }

// FirstFailure returns when the pull that will be retried first failed, or the zero time.
func (i *Manager) FirstFailure() time.Time { return i.pullBackoff.since }

// PullRevision pulls images of a revision before its change begins. After a failure, it returns the same error until a backoff
// has ended.
func (i *Manager) PullRevision(ctx context.Context, next state.Revision, set render.Manifests) error {
	if err := i.pullBackoff.checkBackoff(next.Digest); err != nil {
		return err
	}
	err := i.Pull(ctx, set)
	if err == nil || ctx.Err() != nil {
		i.pullBackoff.reset()
		return err
	}
	return i.pullBackoff.recordFailure(next, err)
}

// Pull pulls images as a blocking step, regardless of any backoff.
func (i *Manager) Pull(ctx context.Context, set render.Manifests) (err error) {
	i.config.Waiter.RunBlocking(ctx, func() { err = i.config.Runtime.Pull(ctx, set) })
	return err
}

// PullConcurrently pulls images beside a change. It is safe to call from any goroutine.
func (i *Manager) PullConcurrently(ctx context.Context, set render.Manifests) error {
	return i.config.Runtime.Pull(ctx, set)
}

// IsRetryDue reports whether the backoff of a failed pull has ended.
func (i *Manager) IsRetryDue() bool {
	return i.pullBackoff.digest != "" && time.Now().After(i.pullBackoff.retryAt)
}

// EndBackoff makes the next change pull its images at once.
func (i *Manager) EndBackoff() { i.pullBackoff.reset() }
