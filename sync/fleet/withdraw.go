package fleet

import (
	"maps"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// buildMetadataWithoutSlots returns the status of an agent that uses no rollout slots. It removes what the agent may have
// published with other settings, because nothing would update that, and other nodes would keep waiting for this one.
func (c *Cluster) buildMetadataWithoutSlots(standing status.Summary) nodeMetadata {
	// The status of any member has all keys.
	member := status.Node{Desired: &state.Origin{Commit: "any"}, Place: &nodeselect.Place{}}
	next := new(Cluster).buildMetadata(member, nil)
	for _, values := range next {
		for key := range values {
			values[key] = ""
		}
	}
	keep := func(label, annotation string) {
		delete(next["labels"], label)
		delete(next["annotations"], annotation)
	}
	if standing.Outcome != lifecycle.Confirmed { // A commit that has failed here may still be the newest.
		keep(LabelBlocked, AnnotationBlocked)
		keep(LabelRolledBack, AnnotationRolledBack)
	}
	if c.config.MayBeEtcdHost {
		keep(LabelEtcdHost, AnnotationHosts)
	}
	maps.Copy(next["annotations"], statusAnnotations(standing))
	next["annotations"][AnnotationSettings] = publishedSettings{Running: standing.Confirmed.Commit, Current: standing.Settings}.encode()
	return next
}
