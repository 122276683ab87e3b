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
)

// runGRPC asks the standard health service, as the kubelet does (pkg/probe/grpc): in plain text, or by TLS without a look at the certificate.
func runGRPC(ctx context.Context, spec *corev1.GRPCAction, address string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	security := insecure.NewCredentials()
	if spec.Mode != nil && *spec.Mode == corev1.GRPCProbeModeTLS {
		security = credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}) //nolint:gosec // see above
	}
	connection, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithUserAgent(userAgent), grpc.WithNoProxy())
	if err != nil {
		return &unrunError{err}
	}
	defer connection.Close() //nolint:errcheck // nothing is left to be lost
	request := &grpc_health_v1.HealthCheckRequest{}
	if spec.Service != nil {
		request.Service = *spec.Service
	}
	response, err := grpc_health_v1.NewHealthClient(connection).Check(ctx, request)
	if err != nil {
		return fmt.Errorf("health service %q at %s: %s", request.Service, address, status.Convert(err).Message())
	}
	if response.GetStatus() != grpc_health_v1.HealthCheckResponse_SERVING {
		return fmt.Errorf("health service %q at %s says %s", request.Service, address, response.GetStatus())
	}
	return nil
}
