package guard

import (
	"fmt"
	"time"

	"github.com/perch-gitops/perch/render"
)

const (
	// heartbeatInterval is a quarter of the kubelet's default nodeLeaseDurationSeconds
	// (k8s.io/kubernetes/pkg/kubelet, nodeLeaseRenewIntervalFraction).
	heartbeatInterval = 10 * time.Second
	// minGracePeriod lets a Node survive one late heartbeat.
	minGracePeriod = 2 * heartbeatInterval
)

// findShortGracePeriods objects to a controller manager that gives up on a Node between two of its heartbeats.
func findShortGracePeriods(set render.Manifests, _ FileReader) (objections []Objection) {
	for _, manager := range findInstances(set, controllerManager) {
		period, err := time.ParseDuration(manager.settings.Get("node-monitor-grace-period"))
		if err != nil || period >= minGracePeriod {
			continue
		}
		reason := fmt.Sprintf("--node-monitor-grace-period is shorter than two heartbeats of a kubelet, which sends one every %s by default, "+
			"so healthy Nodes would become NotReady; use at least %s, or first lower nodeLeaseDurationSeconds on every kubelet",
			heartbeatInterval, minGracePeriod)
		objection := NodeGracePeriod.Object(reason, manager.name, period)
		objections = append(objections, objection.attribute(manager.name, harm{component: controllerManager}))
	}
	return objections
}
