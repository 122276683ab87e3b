package health

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// restartTracker counts container restarts during one health check.
type restartTracker struct {
	// baseline holds each container's restart count when it was first seen or when its restarts were last ignored. The
	// key is the Pod UID and the container name.
	baseline map[string]int32
	// ignoreRestarts makes countRestarts move the baseline instead of counting.
	ignoreRestarts bool
	// lacksProgramSince holds when each container was first seen to lack its program, by the same key.
	lacksProgramSince map[string]time.Time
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

// measureMissingProgram returns for how long the runtime has been unable to create a container because of its program.
func (t *restartTracker) measureMissingProgram(podUID types.UID, container corev1.ContainerStatus) time.Duration {
	key := string(podUID) + "/" + container.Name
	if !lacksProgram(container) {
		delete(t.lacksProgramSince, key)
		return 0
	}
	if t.lacksProgramSince == nil {
		t.lacksProgramSince = map[string]time.Time{}
	}
	if _, ok := t.lacksProgramSince[key]; !ok || t.ignoreRestarts {
		t.lacksProgramSince[key] = time.Now()
	}
	return time.Since(t.lacksProgramSince[key])
}
