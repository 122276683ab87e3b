package pitfalls

import (
	"fmt"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const (
	// heartbeatInterval is a quarter of the kubelet's default nodeLeaseDurationSeconds
	// (k8s.io/kubernetes/pkg/kubelet, nodeLeaseRenewIntervalFraction).
	heartbeatInterval = 10 * time.Second
	// minGracePeriod lets a Node survive one late heartbeat.
	minGracePeriod = 2 * heartbeatInterval

	gracePeriodWarning = "--node-monitor-grace-period is shorter than two heartbeats of a kubelet, which sends one every %s by default, " +
		"so healthy Nodes would become NotReady; use at least %s, or first lower nodeLeaseDurationSeconds on every kubelet"
)

// checkGracePeriod warns about a controller manager that gives up on a Node between two of its heartbeats.
func checkGracePeriod(s subject) []string {
	manager, _ := controlplane.Find(s.Pod, controlplane.ControllerManager)
	if period, err := time.ParseDuration(manager.Get("node-monitor-grace-period")); err != nil || period >= minGracePeriod {
		return nil
	}
	return []string{fmt.Sprintf(gracePeriodWarning, heartbeatInterval, minGracePeriod)}
}
