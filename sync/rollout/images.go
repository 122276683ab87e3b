package rollout

import (
	"context"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// These constants bound the delay between attempts to pull the images of a revision.
const (
	initialPullBackoff = 10 * time.Second
	maxPullBackoff     = 5 * time.Minute
)

// ImageManager keeps the images of Pods and stand-ins on the node, during changes and between them.
type ImageManager struct {
	*imageState
	kubeletPullsImages bool
	dir                *manifestdir.Dir
	store              *state.Store
	log                logrus.FieldLogger
	node               Node
	ledger             ledger
	standInManager     StandInManager
	waiter             waiter
}

// ImageManager returns the component that pulls images.
func (r *Rollout) ImageManager() ImageManager {
	return ImageManager{
		imageState:         &r.imageState,
		kubeletPullsImages: r.KubeletPullsImages,
		dir:                r.Dir,
		store:              r.Store,
		log:                r.Log,
		node:               r.Node,
		ledger:             r.ledger(),
		standInManager:     r.StandInManager(),
		waiter:             r.waiter(),
	}
}

// pullBackoff tracks the revision whose images could not be pulled. The registry may recover, so the revision is not
// blocked and only the pull backs off. The zero value tracks no revision.
type pullBackoff struct {
	digest  string
	err     error
	retryAt time.Time
	delays  *backoff.ExponentialBackOff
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
		delays := &backoff.ExponentialBackOff{InitialInterval: initialPullBackoff, MaxInterval: maxPullBackoff, Multiplier: 2}
		*b = pullBackoff{digest: next.Digest, delays: delays}
	}
	b.retryAt = time.Now().Add(b.delays.NextBackOff())
	b.err = newRefusalError(lifecycle.CheckImages, fmt.Errorf("revision %s of commit %s was not started: %w; nothing was changed on this node; "+
		"it will be retried automatically within a few minutes", next.Short(), next.ShortCommit(), err))
	return b.err
}

func (b *pullBackoff) isRetryDue() bool { return b.digest != "" && time.Now().After(b.retryAt) }

func (b *pullBackoff) reset() { *b = pullBackoff{} }

// pullImages pulls the images of the changed Pods before anything is written, so that a slow or failed pull causes no
// outage. A drift repair restores a missing or invalid manifest without waiting for its images, because that Pod is
// already down and the kubelet keeps pulling.
func (i ImageManager) pullImages(ctx context.Context, p *plan) error {
	set := p.incomingManifests()
	if p.kind == state.KindDriftRepair {
		set = selectFiles(set, fileNames(p.inPlace))
	}
	if len(set) == 0 {
		return nil
	}
	if err := i.pullBackoff.checkBackoff(p.next.Digest); err != nil {
		return err
	}
	var err error
	i.waiter.runBlocking(ctx, func() { err = i.node.Pull(ctx, set) })
	if err == nil || ctx.Err() != nil {
		i.pullBackoff.reset()
		return err
	}
	return i.pullBackoff.recordFailure(p.next, err)
}

// HasPendingWork reports whether a change is in progress or an image pull is due for a retry. Neither should wait for
// the next poll.
func (r *Rollout) HasPendingWork() bool {
	return r.ledger().openChange() != nil || r.imageState.pullBackoff.isRetryDue()
}

// SetDesired records the revision that Git currently specifies. Pulls for any other revision are no longer retried.
func (i ImageManager) SetDesired(revision state.Revision) {
	if i.pullBackoff.digest != revision.Digest {
		i.pullBackoff.reset()
	}
}

// PendingPullDigest returns the digest of the revision whose image pull will be retried, or an empty string.
func (i ImageManager) PendingPullDigest() string { return i.pullBackoff.digest }
