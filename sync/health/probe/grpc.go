package probe

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// runGRPC calls the standard gRPC health service as the kubelet does (pkg/probe/grpc): in plaintext, or over TLS
// without verifying the certificate.
func runGRPC(ctx context.Context, spec *corev1.GRPCAction, address string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	transportCredentials := insecure.NewCredentials()
	if spec.Mode != nil && *spec.Mode == corev1.GRPCProbeModeTLS {
		transportCredentials = credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}) //nolint:gosec // The kubelet does not verify probe targets either.
	}
	connection, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(transportCredentials), grpc.WithUserAgent(userAgent), grpc.WithNoProxy())
	if err != nil {
		return &notRunError{err}
	}
	defer connection.Close() //nolint:errcheck // The result is already known.
	request := &grpc_health_v1.HealthCheckRequest{Service: ptr.Deref(spec.Service, "")}
	response, err := grpc_health_v1.NewHealthClient(connection).Check(ctx, request)
	if err != nil {
		// The server writes this message, and may quote a URL from one of its Secrets.
		return fmt.Errorf("health service %q at %s: %s", request.Service, address, sanitize.ReduceURLs(status.Convert(err).Message()))
	}
	if response.GetStatus() != grpc_health_v1.HealthCheckResponse_SERVING {
		return fmt.Errorf("health service %q at %s returned %s", request.Service, address, response.GetStatus())
	}
	return nil
}
