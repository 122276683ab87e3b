package agent

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// suspicion decides which update a failing Pod counts against.
type suspicion struct {
	node      string
	stored    state.State
	installed render.Manifests
	// editedFiles lists the Pods whose manifests or mounted files differ from the confirmed revision.
	editedFiles []string
}

// findUpdate returns the tick of the newest update that may have caused a new failure, or zero. isInSoak extends the time in
// which a failure counts against an update.
func (s suspicion) findUpdate(failure newFailure, isInSoak func(state.Update) bool) state.Tick {
	current := s.stored.CurrentUpdate()
	if current == nil || failure.isExplained(current.ConfirmedAt) || slices.Contains(s.editedFiles, failure.File) {
		return 0
	}
	var newest state.Tick
	for _, update := range slices.Backward(s.stored.RecentUpdates()) {
		if slices.Contains(update.Unhealthy, failure.File) || !s.canAffect(update, *s.installed.Of(failure.File)) {
			continue
		}
		if failure.Since.Sub(update.ConfirmedAt) > state.RegressionWindow && !isInSoak(update) {
			continue
		}
		// An update of the Pod itself explains a lack of memory better than a later one of another Pod.
		if failure.OOMKilledAt.IsZero() || !slices.Contains(update.Unchanged, failure.File) {
			return update.Tick
		}
		newest = max(newest, update.Tick)
	}
	return newest
}

// canAffect reports whether an update may explain the failure of a Pod.
func (s suspicion) canAffect(update state.Update, pod render.Manifest) bool {
	wasRestarted := func(m render.Manifest) bool { return !slices.Contains(update.Unchanged, m.File) }
	isEditedServer := func(m render.Manifest) bool {
		return manifestset.RunsServer(m) && slices.Contains(s.editedFiles, m.File)
	}
	switch client, isClient := controlplane.FindAPIClient(pod.Pod); {
	case wasRestarted(pod):
		return true
	case slices.ContainsFunc(s.installed, isEditedServer):
		return false
	case isClient: // It exits whenever it loses its Lease, for example because etcd's disk has stalled.
		usesBalancer := s.mayUseLoadBalancer(pod, client)
		return slices.ContainsFunc(s.installed, func(m render.Manifest) bool {
			isOtherPod := len(controlplane.Detect(m.Pod)) == 0
			return wasRestarted(m) && (manifestset.RunsServer(m) || (usesBalancer && isOtherPod))
		})
	default:
		return true
	}
}

// mayUseLoadBalancer reports whether a controller manager or scheduler is not known to connect to the API server of its own
// node. perch cannot recognize a load balancer, so any other Pod may then be one.
func (s suspicion) mayUseLoadBalancer(pod render.Manifest, client controlplane.Component) bool {
	var local controlplane.Component
	for _, m := range s.installed {
		if server, exists := controlplane.Find(m.Pod, controlplane.APIServer); exists {
			local = server
		}
	}
	address := controlplane.ReadClientServer(pod.Pod, client)
	return address == "" || controlplane.IsRemoteServer(address, local, s.node)
}

// cannotRecover reports whether a failing Pod's readiness says nothing about the suspect revision. The digest of a manifest covers
// its ConfigMaps and Secrets.
func (s suspicion) cannotRecover(pod state.FailingPod) bool {
	installed := s.installed.Of(pod.File)
	isUnchanged := installed != nil && installed.Digest == pod.Digest
	return s.isHiddenByEdit(pod) || (isUnchanged && s.stored.IsStarvedByUpdate(pod))
}

// isHiddenByEdit reports whether a Pod that makes a revision suspect was edited or removed by hand. It then cannot recover,
// because that would let other nodes start the revision without the edit.
func (s suspicion) isHiddenByEdit(pod state.FailingPod) bool {
	return s.stored.FindSuspectUpdate(pod) != nil && slices.Contains(s.editedFiles, pod.File)
}
