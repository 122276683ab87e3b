package pulls

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// This file checks images between changes. A stand-in is needed when the cluster is down, and the registry may then be
// unreachable too. A rollback needs the images of the Pods that are running now.

const (
	// imageCheckInterval matches the kubelet's ImageGCPeriod (pkg/kubelet/kubelet.go).
	imageCheckInterval = 5 * time.Minute
	// idlePullTimeout limits a pull between changes, because it delays the next sync.
	idlePullTimeout = 5 * time.Minute
	// maxIdlePullInterval is the longest delay between pulls for a stand-in whose image does not stay on the node.
	maxIdlePullInterval = time.Hour
	// imageRetentionInterval is how long a pulled image must stay on the node to show that the kubelet keeps it.
	imageRetentionInterval = 3 * imageCheckInterval
)

// standInPull tracks the pulls for one stand-in.
type standInPull struct {
	// pulledAt is the time of the last pull that provided the images.
	pulledAt time.Time
	retryAt  time.Time
	delays   backoff.ExponentialBackOff
	// problem is the warning about an absent image, or the zero value.
	problem lifecycle.Advice
	// isCollected is true if the kubelet has removed the image soon after a pull.
	isCollected bool
}

func newStandInPull() *standInPull {
	return &standInPull{
		delays: backoff.ExponentialBackOff{InitialInterval: imageCheckInterval, MaxInterval: maxIdlePullInterval, Multiplier: 2},
	}
}

// Maintain pulls the absent images of stand-ins and updates Warnings, if a check is due. It reports whether it
// has attempted a pull. As long as the images are on the node, it contacts no
// registry.
func (i *Manager) Maintain(ctx context.Context) (hasPulled bool) {
	confirmed := i.config.Store.State().Confirmed
	if confirmed == nil || ctx.Err() != nil {
		return false
	}
	if confirmed.Digest == i.digest && time.Since(i.checkedAt) < imageCheckInterval {
		return false
	}
	if change := i.config.Ledger.OpenChange(); change != nil && change.IsActive() {
		return false // The change is about to be resumed.
	}
	warnings, hasPulled, err := i.checkImages(ctx)
	if ctx.Err() != nil {
		return hasPulled
	}
	if err != nil { // The health checks report an unreachable runtime, and the next change reports a lost revision.
		warnings = i.Warnings()
	}
	i.checkedAt = time.Now()
	i.digest = confirmed.Digest
	i.warnings = warnings
	return hasPulled
}

// CheckNow adds the warnings about the images of some running Pods, without any pull. The next Maintain is due at once, and
// replaces them.
func (i *Manager) CheckNow(ctx context.Context, running render.Manifests) {
	known := i.Warnings()
	for _, m := range running {
		missing, _ := i.config.Runtime.FindMissingImages(ctx, render.Manifests{m}) // The health checks report an unreachable runtime.
		for _, warning := range state.NewWarnings(state.WarningImages, describeMissingImages(m, missing)...) {
			if !slices.ContainsFunc(known, warning.IsSame) {
				known = append(known, warning)
				i.warnings = known
				i.checkedAt = time.Now().Add(-imageCheckInterval)
			}
		}
	}
}

// Warnings returns the warnings of the last Maintain, which may have run in another process.
func (i *Manager) Warnings() []state.Warning {
	if !i.checkedAt.IsZero() {
		return i.warnings
	}
	stored := slices.Clone(i.config.Store.LastSync().Warnings)
	return slices.DeleteFunc(stored, func(w state.Warning) bool { return w.Kind != state.WarningImages })
}

// checkImages checks the stand-ins and the confirmed Pods that are in place.
func (i *Manager) checkImages(ctx context.Context) (warnings []state.Warning, hasPulled bool, err error) {
	owned, err := i.config.Ledger.OwnedRevision()
	if err != nil {
		return nil, false, err
	}
	scan, err := i.config.Dir.Scan()
	if err != nil {
		return nil, false, err
	}
	standIns := i.config.StandIns.Desired()
	running := slices.DeleteFunc(slices.Clone(owned.Manifests), func(m render.Manifest) bool {
		return standin.IsStandIn(m.Pod) || !manifestset.Contains(scan.Pods(), m)
	})
	i.trackStandIns(standIns)
	for _, m := range slices.Concat(standIns, running) {
		missing, err := i.config.Runtime.FindMissingImages(ctx, render.Manifests{m})
		if err != nil {
			return nil, hasPulled, err
		}
		if pull := i.standIns[m.Digest]; pull != nil {
			if i.restoreStandInImages(ctx, m, findAbsentImage(missing), pull) {
				hasPulled = true
				if missing, err = i.config.Runtime.FindMissingImages(ctx, render.Manifests{m}); err != nil {
					return nil, hasPulled, err
				}
			}
			if pull.problem.Problem != "" {
				warnings = append(warnings, state.NewWarnings(state.WarningImages, pull.problem)...)
			}
		}
		warnings = append(warnings, state.NewWarnings(state.WarningImages, describeMissingImages(m, missing)...)...)
	}
	return warnings, hasPulled, nil
}

// trackStandIns starts tracking new stand-ins, and forgets those that are no longer desired.
func (i *Manager) trackStandIns(desired render.Manifests) {
	previous := i.standIns
	i.standIns = map[string]*standInPull{}
	for _, m := range desired {
		i.standIns[m.Digest] = previous[m.Digest]
		if i.standIns[m.Digest] == nil {
			i.standIns[m.Digest] = newStandInPull()
		}
	}
}

// restoreStandInImages pulls the images of a stand-in if one is absent, and reports whether it has attempted that. Repeated
// pulls back off, because the kubelet may remove the image again within minutes, and registries limit pulls.
func (i *Manager) restoreStandInImages(ctx context.Context, m render.Manifest, absent string, pull *standInPull) bool {
	isRecentlyPulled := time.Since(pull.pulledAt) < imageRetentionInterval
	if absent == "" {
		if !isRecentlyPulled {
			*pull = *newStandInPull()
		}
		return false
	}
	problem := fmt.Sprintf("the stand-in %s cannot start without the registry", m)
	if isRecentlyPulled {
		pull.isCollected = true
		pull.problem = lifecycle.Advice{
			Problem: problem,
			Detail:  fmt.Sprintf("the kubelet removes its unused image %s soon after each pull", absent),
			Fix:     "use the image of the regular Pod, pin the image in the container runtime, or check imageMaximumGCAge and the free disk space",
		}
	}
	if time.Now().Before(pull.retryAt) {
		return false
	}
	err := i.PullWithin(ctx, idlePullTimeout, render.Manifests{m})
	if ctx.Err() != nil {
		return true
	}
	pull.retryAt = time.Now().Add(pull.delays.NextBackOff())
	missing, _ := i.config.Runtime.FindMissingImages(ctx, render.Manifests{m}) // The caller repeats the request and handles its error.
	switch {
	case err != nil:
		// The error is not part of the warning, because it may differ between attempts.
		if pull.problem.Problem == "" {
			i.config.Log.WithError(err).WithField("pod", m.String()).Warn("failed to pull the images of a stand-in")
			pull.problem = lifecycle.Advice{
				Problem: problem,
				Detail:  fmt.Sprintf("its image %s is not on this node and cannot be pulled", absent),
				Fix:     "perch keeps trying, and the log has the cause",
			}
		}
	case findAbsentImage(missing) != "":
		pull.problem = lifecycle.Advice{
			Problem: problem,
			Detail:  fmt.Sprintf("its image %s is not on this node and runtime.pullImages is false", absent),
			Fix:     "use the image of the regular Pod, or load and pin the image in the container runtime",
		}
	default:
		pull.pulledAt = time.Now()
		if !pull.isCollected {
			pull.problem = lifecycle.Advice{}
		}
	}
	return true
}

// findAbsentImage returns the name of the first image that is not on the node, or an empty string.
func findAbsentImage(missing []images.Missing) string {
	for _, m := range missing {
		if m.Cause == images.CauseAbsent {
			return m.Image
		}
	}
	return ""
}

// describeMissingImages returns the warnings about images that perch does not pull between changes. The pull policy Always
// is not reported, because it is an explicit choice, and validation rejects it for a stand-in.
func describeMissingImages(m render.Manifest, missing []images.Missing) []lifecycle.Advice {
	problem := fmt.Sprintf("Pod %s cannot be restarted or restored by a rollback without the registry", m)
	if standin.IsStandIn(m.Pod) {
		problem = fmt.Sprintf("the stand-in %s cannot start without the registry", m)
	}
	var messages []lifecycle.Advice
	for _, image := range missing {
		switch {
		case image.Cause == images.CauseUnverified:
			messages = append(messages, lifecycle.Advice{
				Problem: problem,
				Detail:  fmt.Sprintf("the kubelet's pull records do not allow static Pods to use the image %s", image.Image),
				Fix:     "give the node its own credentials for the registry instead of imagePullSecrets, or change the kubelet's imagePullCredentialsVerificationPolicy",
			})
		case image.Cause == images.CauseAbsent && !standin.IsStandIn(m.Pod):
			messages = append(messages, lifecycle.Advice{
				Problem: problem,
				Detail:  fmt.Sprintf("its image %s is not on this node", image.Image),
				Fix:     "pull or load it",
			})
		}
	}
	return messages
}
