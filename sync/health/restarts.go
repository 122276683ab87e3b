package health

import "k8s.io/apimachinery/pkg/types"

// restartTracker counts the restarts of containers during one health check.
type restartTracker struct {
	baseline map[string]int32 // restarts of a container when it was first seen, or last forgiven
	forgives bool             // no restart that is seen now counts
}

// restarts returns how often a container has been restarted since this watch first saw it, or last forgave it. Its whole count says little:
// the controller manager and the scheduler restart whenever the API server is away, and keep that count for life.
func (w *restartTracker) restarts(pod types.UID, container string, count int32) int {
	key := string(pod) + "/" + container
	first, seen := w.baseline[key]
	if !seen || w.forgives {
		w.baseline[key], first = count, count
	}
	return int(count - first)
}
