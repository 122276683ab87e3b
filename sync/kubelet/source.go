package kubelet

// evidence is what Pods are judged by, the strongest first.
type Source int32

const (
	SourcePodsAPI Source = iota + 1
	SourcePodsEndpoint
	SourceRuntime
)

func (e Source) String() string {
	switch e {
	case SourcePodsAPI:
		return "kubelet Pods API"
	case SourcePodsEndpoint:
		return "kubelet /pods"
	case SourceRuntime:
		return "container runtime and the Pods' own probes"
	default:
		return ""
	}
}
