package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/health/probe"
	"github.com/perch-gitops/perch/sync/temppod"
)

// runOwnProbes runs the probes of a real container against the temporary server that stands for it. It skips a probe for
// another address, which a guard judges, and a command, which would reach the real server.
func runOwnProbes(ctx context.Context, server temppod.Component, listeners []temppod.Listener) (outcome error) {
	container := server.Container
	probes := controlplane.ListNetworkProbes(container)
	if slices.ContainsFunc([]*corev1.Probe{container.StartupProbe, container.ReadinessProbe, container.LivenessProbe}, isCommand) {
		outcome = temppod.NewVerdictError(temppod.Skipped, "a probe runs a command")
	}
	for _, own := range probes {
		i := slices.IndexFunc(listeners, func(listener temppod.Listener) bool { return listener.MayAccept(own.Target) })
		if i < 0 {
			outcome = temppod.NewVerdictError(temppod.Skipped, "%s may not be the server of its %s", server.Name, own.Field)
			continue
		}
		err := runOwnProbe(ctx, own, listeners[i])
		if isFailure(err) {
			return err
		}
		if err != nil {
			outcome = err
		}
	}
	return outcome
}

func isCommand(spec *corev1.Probe) bool { return spec != nil && spec.Exec != nil }

func runOwnProbe(ctx context.Context, own controlplane.NetworkProbe, listener temppod.Listener) error {
	err := probe.RunAt(ctx, own.Spec, listener.Address)
	request := own.Spec.HTTPGet
	if err == nil {
		return nil
	}
	if request == nil {
		return fmt.Errorf("its %s failed: %w", own.Field, err)
	}
	status := 0
	if failure, ok := errors.AsType[*probe.FailureError](err); ok {
		status = failure.StatusCode
	}
	hasCredential := slices.ContainsFunc(request.HTTPHeaders, func(header corev1.HTTPHeader) bool { return strings.EqualFold(header.Name, "Authorization") })
	isDenied := status == http.StatusUnauthorized || status == http.StatusForbidden
	switch {
	case (request.Scheme == corev1.URISchemeHTTPS) != listener.HasTLS:
		return temppod.NewVerdictError(temppod.Failed, "its %s does not have the scheme of %s", own.Field, listener)
	case isDenied && hasCredential:
		return temppod.NewVerdictError(temppod.Skipped, "the credential of its %s may need objects of the real cluster", own.Field)
	case isDenied, status == http.StatusNotFound:
		return temppod.NewVerdictError(temppod.Failed, "its %s for %s gets %d %s", own.Field, request.Path, status, http.StatusText(status))
	case status >= http.StatusInternalServerError: // The server is ready, except for what a rehearsal lacks.
		return temppod.NewVerdictError(temppod.Skipped, "its %s gets status %d, possibly because a KMS plugin does not run yet", own.Field, status)
	case listener.RequiresCertificate:
		return temppod.NewVerdictError(temppod.Failed, "its %s has no client certificate, which %s requires", own.Field, listener)
	default:
		return fmt.Errorf("its %s failed: %w", own.Field, err)
	}
}
