package kubelet

// Source identifies where Pod status comes from. Lower values are more reliable, and zero means unknown.
type Source int32

const (
	// SourcePodsAPI is the kubelet's gRPC Pods API.
	SourcePodsAPI Source = iota + 1
	// SourcePodsEndpoint is the /pods endpoint of the kubelet's HTTPS server.
	SourcePodsEndpoint
	// SourceRuntime is the container runtime, combined with probes that perch runs itself.
	SourceRuntime
)

// String returns the description that is stored in the state and shown in status output.
func (s Source) String() string {
	switch s {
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
