package health

// evidence is what Pods are judged by, the strongest first.
type evidence int32

const (
	byPodsAPI evidence = iota + 1
	byKubeletPods
	byRuntime
)

func (e evidence) String() string {
	switch e {
	case byPodsAPI:
		return "kubelet Pods API"
	case byKubeletPods:
		return "kubelet /pods"
	case byRuntime:
		return "container runtime and the Pods' own probes"
	default:
		return ""
	}
}

// Evidence describes the weakest source that any Pod was judged by in the last observation. It is empty before the first successful one.
func (n *Node) Evidence() string {
	return evidence(n.rested.Load()).String()
}

func (n *Node) restsOn(weakest evidence) {
	if weakest != 0 {
		n.rested.Store(int32(weakest))
	}
}
