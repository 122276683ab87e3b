package manifestset

import (
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
)

// StandIns returns the stand-ins in a set.
func StandIns(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return !standin.IsStandIn(m.Pod) })
}

// Active returns the manifests of a set that belong in the manifest directory, which excludes inactive
// stand-ins. A static Pod in a stand-in's file is removed. During a rollback the stand-in replaces it instead, until the
// next check, because it may be the only Pod that is serving.
func Active(scan manifestdir.Scan, set render.Manifests, isRollback bool) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		if !standin.IsStandIn(m.Pod) {
			return false
		}
		found := scan.Installed(render.Manifests{m})
		if len(found) == 0 {
			return true
		}
		return !isRollback && !standin.IsStandIn(found[0].Pod)
	})
}

// FindMissing returns the manifests of a set whose Pods no installed manifest defines. A stand-in is meant to be absent.
func FindMissing(set, installed render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return standin.IsStandIn(m.Pod) || slices.ContainsFunc(installed, func(found render.Manifest) bool { return found.String() == m.String() })
	})
}
