package kubelet

import (
	"net/url"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

// maxMessage bounds one answer: a node's Pods, whole.
const maxMessage = 16 << 20

// dial prepares a connection to a unix socket. It reconnects by itself, within a second: a kubelet that restarts during
// an observation must not blind us for long.
func dial(target string) (*grpc.ClientConn, error) {
	reconnect := backoff.DefaultConfig
	reconnect.BaseDelay = PollInterval / 5
	reconnect.MaxDelay = PollInterval
	return grpc.NewClient(target,
		grpc.WithTransportCredentials(insecure.NewCredentials()), // a root-only socket on this machine
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: RequestTimeout}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)))
}

// Endpoint is a container runtime's endpoint as the kubelet takes it: a path alone is one, too
// (k8s.io/cri-client/pkg/util/util_unix.go, GetAddressAndDialer).
func NormalizeEndpoint(given string) string {
	if parsed, err := url.Parse(given); err == nil && parsed.Scheme == "" && given != "" {
		return "unix://" + given
	}
	return given
}
