package probe

import (
	"context"
	"fmt"
	"net"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// notRunError indicates that a probe could not be run. The kubelet discards such results.
type notRunError struct{ error }

func (e *notRunError) Unwrap() error { return e.error }

func notRunErrorf(format string, args ...any) error { return &notRunError{fmt.Errorf(format, args...)} }

// runProbe runs a probe once and returns nil if it succeeds.
func runProbe(ctx context.Context, target Target, spec *corev1.Probe) error {
	var address string
	var err error
	switch {
	case spec.Exec != nil:
		return runExec(ctx, target, spec.Exec, secondsOrDefault(spec.TimeoutSeconds, 1))
	case spec.HTTPGet != nil:
		address, err = resolveAddress(ctx, target, spec.HTTPGet.Host, spec.HTTPGet.Port)
	case spec.TCPSocket != nil:
		address, err = resolveAddress(ctx, target, spec.TCPSocket.Host, spec.TCPSocket.Port)
	case spec.GRPC != nil:
		address, err = resolveAddress(ctx, target, "", intstr.FromInt32(spec.GRPC.Port))
	}
	if err != nil {
		return err
	}
	return RunAt(ctx, spec, address)
}

// RunAt runs an HTTP, TCP or gRPC probe once against the given host and port, instead of its own.
func RunAt(ctx context.Context, spec *corev1.Probe, address string) error {
	timeout := secondsOrDefault(spec.TimeoutSeconds, 1)
	switch {
	case spec.HTTPGet != nil:
		return runHTTP(ctx, spec.HTTPGet, address, timeout)
	case spec.TCPSocket != nil:
		dialer := net.Dialer{Timeout: timeout}
		connection, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return connection.Close()
	case spec.GRPC != nil:
		return runGRPC(ctx, spec.GRPC, address, timeout)
	default:
		return notRunErrorf("unsupported probe type")
	}
}

// resolveAddress returns the host and port to which the kubelet would send a probe. The host defaults to the Pod's
// address.
func resolveAddress(ctx context.Context, target Target, host string, port intstr.IntOrString) (string, error) {
	number, err := resolvePort(target.Container, port)
	if err != nil {
		return "", err
	}
	if host == "" {
		if host, err = target.Address(ctx); err != nil {
			return "", &notRunError{err}
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(number)), nil
}

func resolvePort(container *corev1.Container, port intstr.IntOrString) (int, error) {
	number := controlplane.FindPort(*container, port)
	if number <= 0 || number > 65535 {
		return 0, notRunErrorf("container %s has no port %q", container.Name, port.String())
	}
	return number, nil
}
