package manifestdir

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// PlanClientsFirst is like Plan, except for a change that reverts an upgrade with --emulated-version. Such a change
// mirrors the upgrade: the controller manager and the scheduler are replaced before the API server, so that their
// binaries are never newer than its binary. They can only become healthy if the API server is working.
func (s Scan) PlanClientsFirst(desired, owned render.Manifests) []Change {
	changes := s.findChanges(desired, owned)
	MoveClientsFirst(changes)
	return s.orderChanges(changes)
}

// MoveClientsFirst moves the clients of the API server ahead of it if the changes revert an upgrade with
// --emulated-version. All other changes keep their order.
func MoveClientsFirst(changes []Change) {
	server := slices.IndexFunc(changes, Change.revertsEmulatedUpgrade)
	if server < 0 {
		return
	}
	rest := changes[server:]
	clients := slices.DeleteFunc(slices.Clone(rest), func(c Change) bool { return !c.ReplacesAPIClient() })
	others := slices.DeleteFunc(slices.Clone(rest), Change.ReplacesAPIClient)
	copy(rest, slices.Concat(clients, others))
}

// revertsEmulatedUpgrade reports whether a change returns an API server to an older minor release without changing the
// version that it presents to its clients.
func (c Change) revertsEmulatedUpgrade() bool {
	if c.Old == nil || c.New == nil {
		return false
	}
	old, _ := controlplane.Find(c.Old.Pod, controlplane.APIServer)
	next, _ := controlplane.Find(c.New.Pod, controlplane.APIServer)
	if old.Version() == nil || next.Version() == nil {
		return false
	}
	return next.Version().Minor() < old.Version().Minor() && next.EffectiveVersion().EqualTo(old.EffectiveVersion())
}

// ReplacesAPIClient reports whether a change replaces a Pod with one that runs a controller manager or a scheduler, but
// no API server.
func (c Change) ReplacesAPIClient() bool {
	if c.Action != Replace || controlplane.HasComponent(c.New.Pod, controlplane.APIServer) {
		return false
	}
	return slices.ContainsFunc(controlplane.Detect(c.New.Pod), func(found controlplane.Component) bool {
		return controlplane.IsAPIClient(found.Name)
	})
}
