package agent

import (
	"cmp"
	"context"
	"time"

	"github.com/perch-gitops/perch/sync/rollout"
)

const (
	// startCheckInterval is how often a Pod that may be starting is checked during startTimeout. The kubelet logs each check, so
	// podCheckInterval applies afterward.
	startCheckInterval = 2 * time.Second
	startTimeout       = 5 * time.Minute
)

// startWatch notices within seconds that a Pod which was last seen unready has only been starting, as after a boot. Until then,
// any edit of the Pod counts as its repair, and is kept. Unlike podWatch, it also runs during a change.
type startWatch struct {
	node    Node
	rollout *rollout.Rollout

	// since and nextCheck are zero while there is no such Pod.
	since, nextCheck time.Time
}

// check looks at those Pods if that is due. It returns the time of the next check, or zero if there is none.
func (w *startWatch) check(ctx context.Context) time.Time {
	if w.node == Unobserved || time.Now().Before(w.nextCheck) {
		return w.nextCheck
	}
	starting := w.rollout.ListStartingPods()
	if len(starting) == 0 {
		w.since, w.nextCheck = time.Time{}, time.Time{}
		return w.nextCheck
	}
	report, _ := w.node.Report(ctx, starting) // A canceled report has no Pods.
	for _, pod := range report.Pods {
		// An edit during the report may be the reason why the Pod is ready.
		if pod.Ready && w.rollout.ListStartingPods().Of(pod.File) != nil {
			w.rollout.Edits().RecordReady(pod.File, pod.Restarts)
		}
	}
	w.since = cmp.Or(w.since, time.Now())
	w.nextCheck = time.Now().Add(startCheckInterval)
	if time.Since(w.since) > startTimeout {
		w.nextCheck = time.Now().Add(podCheckInterval)
	}
	return w.nextCheck
}
