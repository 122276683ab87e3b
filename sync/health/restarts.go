package health

import "k8s.io/apimachinery/pkg/types"

// restartTracker counts container restarts during one health check.
type restartTracker struct {
	// baseline holds each container's restart count when it was first seen or when its restarts were last ignored. The
	// key is the Pod UID and the container name.
	baseline map[string]int32
	// ignoreRestarts makes countRestarts move the baseline instead of counting.
	ignoreRestarts bool
}

// countRestarts returns how often a container has restarted since its baseline. The absolute count is of little use:
// the controller manager and the scheduler restart whenever the API server is down, and their counts are never reset.
func (t *restartTracker) countRestarts(podUID types.UID, container string, count int32) int {
	key := string(podUID) + "/" + container
	if _, ok := t.baseline[key]; !ok || t.ignoreRestarts {
		t.baseline[key] = count
	}
	return int(count - t.baseline[key])
}
