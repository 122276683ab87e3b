package health

import "github.com/perch-gitops/perch/sync/kubelet"

// Evidence describes the weakest source that any Pod was judged by in the last observation. It is empty before the first successful one.
func (n *Node) Evidence() string {
	return kubelet.Source(n.rested.Load()).String()
}

func (n *Node) restsOn(weakest kubelet.Source) {
	if weakest != 0 {
		n.rested.Store(int32(weakest))
	}
}
