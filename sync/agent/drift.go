package agent

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

// drift tracks edits by hand in staticPodPath and in mounted files.
type drift struct {
	seen      []string // manifests followed by volumes, for the status
	manifests []string // how staticPodPath differs from the confirmed revision, a sentence each
	volumes   []string // the drift in mounted files that is left in place, a sentence for each volume

	foreign map[string]string // files that are not perch's, as last seen; nil before the first scan
	again   time.Time         // when drift is healed again, should it come back
	waits   *backoff.ExponentialBackOff
}

func (d *drift) setManifests(changes []string) {
	d.manifests = changes
	d.seen = slices.Concat(d.manifests, d.volumes)
}

func (d *drift) setVolumes(changes []string) {
	d.volumes = changes
	d.seen = slices.Concat(d.manifests, d.volumes)
}

// Another tool may keep changing a manifest, and each heal restarts the Pod. So the first heal comes at once, and further ones back off. After a quiet
// hour the back-off is reset.
const (
	firstHealWait   = 5 * time.Second
	longestHealWait = 10 * time.Minute
	quietHealing    = time.Hour
)

// Heal logs new edits by hand in staticPodPath, and undoes them unless they are only to be reported. It does not need Git. `perch rollback` interrupts
// it.
func (a *Agent) Heal(ctx context.Context) (lifecycle.Outcome, error) {
	return a.interruptible(ctx, request{}, func(ctx context.Context, q request) (lifecycle.Outcome, error) {
		a.lookAfterVolumes(ctx)
		a.repairVolumes(q) //nolint:errcheck // Only --put-back causes an error.
		return a.heal(ctx, q)
	})
}

func (a *Agent) heal(ctx context.Context, q request) (lifecycle.Outcome, error) {
	a.noticeDrift(ctx)
	if len(a.drift.manifests) == 0 || a.leavesDrift(q) {
		return lifecycle.Unchanged, nil
	}
	outcome, err := a.Rollout.Heal(ctx, a.options(q))
	a.healing.report(ctx, a.Log, outcome, err)
	a.healed(ctx, outcome)
	return outcome, err
}

// noticeDrift logs new edits. A file that is not perch's is logged when it appears, and left alone.
func (a *Agent) noticeDrift(ctx context.Context) {
	found, err := a.Rollout.Drift(ctx)
	if err != nil {
		return // the next change reports the error
	}
	a.logForeign(found.Foreign)
	if !slices.Equal(found.Changes, a.drift.manifests) {
		for _, change := range found.Changes {
			if slices.Contains(a.drift.manifests, change) {
				continue // an upgrade changes one after the other
			}
			said := "somebody has changed a manifest by hand"
			if slices.Contains(found.Versions, change) {
				said = "somebody has changed a version of the control plane on this node, which is left as it is; " + rollout.HowToGoOn
			}
			a.Log.WithField("drift", change).Warn(said)
		}
		if len(found.Changes) == 0 {
			a.Log.Info("the manifests are what they should be again")
		}
	}
	a.drift.setManifests(found.Changes)
}

// leavesDrift reports whether edits by hand stay in place: during the back-off, or until there is a new revision.
func (a *Agent) leavesDrift(q request) bool {
	return !q.putBack && (a.ReportDrift || time.Now().Before(a.drift.again))
}

// healed records an attempt to undo edits, so that the next one waits longer.
func (a *Agent) healed(ctx context.Context, outcome lifecycle.Outcome) {
	if len(a.drift.manifests) == 0 || outcome == lifecycle.Unchanged || outcome == lifecycle.Refused || outcome == lifecycle.Held || outcome == lifecycle.Failed {
		return
	}
	d := &a.drift
	d.setManifests(nil)
	if left, err := a.Rollout.Drift(ctx); err == nil {
		d.setManifests(left.Versions)
	}
	if d.waits == nil || time.Since(d.again) > quietHealing {
		d.waits = &backoff.ExponentialBackOff{InitialInterval: firstHealWait, MaxInterval: longestHealWait, Multiplier: 2}
	}
	d.again = time.Now().Add(d.waits.NextBackOff())
}

// logForeign logs the files that have appeared since the last scan.
func (a *Agent) logForeign(now map[string]string) {
	for _, file := range slices.Sorted(maps.Keys(now)) {
		if a.drift.foreign != nil && a.drift.foreign[file] != now[file] {
			a.Log.WithField("file", file).Warnf("somebody has put a file into staticPodPath that is not perch's: it %s; it is left alone", now[file])
		}
	}
	a.drift.foreign = now
}
