package fleetview

import (
	"cmp"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/guard"
)

// findNewestKubernetes returns the API server that has advanced furthest, or nil if no member has published one. The API
// servers share their data, so an upgrade is final as soon as one of them no longer emulates the old version.
func findNewestKubernetes(members []fleet.Member) *guard.Kubernetes {
	var newest *guard.Kubernetes
	for _, m := range members {
		if m.Kubernetes != nil && (newest == nil || compareKubernetes(m.Kubernetes, newest) > 0) {
			newest = m.Kubernetes
		}
	}
	return newest
}

// compareKubernetes compares the effective versions, and then the binary versions. Package fleet has validated both.
func compareKubernetes(a, b *guard.Kubernetes) int {
	return cmp.Or(compareVersions(a.EffectiveVersion(), b.EffectiveVersion()),
		compareVersions(version.MustParseGeneric(a.Version), version.MustParseGeneric(b.Version)))
}

func compareVersions(a, b *version.Version) int {
	switch {
	case a.LessThan(b):
		return -1
	case b.LessThan(a):
		return 1
	default:
		return 0
	}
}
