package guard

import (
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// standInBesideURL objects to a stand-in that might never make way: after a boot the kubelet ends no Pod before its staticPodURL has answered. Whether
// that will, nobody can tell beforehand.
func standInBesideURL(c Change, m render.Manifest) []Objection {
	if _, is := standin.Of(m.Pod); !is || !c.Node.HasURL {
		return nil
	}
	// The Of text is a released identifier. Do not change it.
	return []Objection{{
		Guard: nodeselect.KubeletNotReady,
		Of:    m.String() + " beside a staticPodURL",
		Reason: "it is a stand-in, and the kubelet has a staticPodURL: when the node boots while that does not answer, the kubelet ends no Pod, " +
			"and the stand-in would not make way for the normal one; put the Pods of that URL into Git, and take it out of the kubelet's configuration",
	}}
}
