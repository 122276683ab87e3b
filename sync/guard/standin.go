package guard

import (
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// checkStandIn objects to a stand-in that might never be terminated. After a boot, the kubelet terminates no Pods until
// its staticPodURL has responded, and there is no way to predict whether it will.
func checkStandIn(c Change, m render.Manifest) []Objection {
	if !standin.IsStandIn(m.Pod) || !c.Node.HasStaticPodURL {
		return nil
	}
	const reason = "the Pod is a stand-in and the kubelet has a staticPodURL: if the node boots while that URL is " +
		"unavailable, the kubelet terminates no Pods, so the stand-in would block the regular Pod; move the Pods " +
		"from that URL into Git, and remove staticPodURL from the kubelet configuration"
	return []Objection{StandInWithStaticPodURL.Object(reason, m)}
}

// withoutStandIns omits the Pods that run only while their regular Pod cannot.
func withoutStandIns(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return standin.IsStandIn(m.Pod) })
}
