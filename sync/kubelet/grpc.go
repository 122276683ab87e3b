package kubelet

import (
	"net/url"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

// maxResponseBytes limits the size of one response, which may contain all Pods of the node.
const maxResponseBytes = 16 << 20

// dial returns a lazy connection to a Unix socket. It reconnects within a second, so that a kubelet restart interrupts
// a health check only briefly.
func dial(target string) (*grpc.ClientConn, error) {
	reconnect := backoff.DefaultConfig
	reconnect.BaseDelay = PollInterval / 5
	reconnect.MaxDelay = PollInterval
	// TLS is unnecessary, because the socket is local and accessible only to root.
	return grpc.NewClient(target,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: RequestTimeout}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)))
}

// NormalizeEndpoint adds the unix:// scheme to a container runtime endpoint that is a plain path, as the kubelet does
// (k8s.io/cri-client/pkg/util/util_unix.go, GetAddressAndDialer).
func NormalizeEndpoint(endpoint string) string {
	if parsed, err := url.Parse(endpoint); err == nil && parsed.Scheme == "" && endpoint != "" {
		return "unix://" + endpoint
	}
	return endpoint
}
