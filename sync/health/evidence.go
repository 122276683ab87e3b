package health

import "github.com/perch-gitops/perch/sync/kubelet"

// Evidence describes the least reliable source of Pod status that the last observation used. It is empty until the
// first successful observation.
func (n *Node) Evidence() string {
	return kubelet.Source(n.evidence.Load()).String()
}

func (n *Node) recordEvidence(weakest kubelet.Source) {
	if weakest != 0 {
		n.evidence.Store(int32(weakest))
	}
}
