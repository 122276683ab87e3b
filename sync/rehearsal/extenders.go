package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file checks the extenders without which a new scheduler could bind no Pod. A temporary scheduler must not call them,
// because they may bind real Pods, so the agent opens a connection in its place, and sends nothing.

// extenderTimeout is how long an extender may refuse or ignore connections. A scheduler waits as long for it by default
// (k8s.io/kubernetes/pkg/scheduler, DefaultExtenderTimeout).
const extenderTimeout = 5 * time.Second

var extendersCheck = check{
	name: CheckExtenders, success: "each new extender that all Pods need accepts connections",
	impact: "no Pod would get a node, so start the extender first, or give it managedResources or `ignorable: true`",
}

// extender has the fields of Extender in k8s.io/kube-scheduler/config/v1 that decide which Pods need it.
type extender struct {
	URLPrefix        string `json:"urlPrefix"`
	FilterVerb       string `json:"filterVerb"`
	BindVerb         string `json:"bindVerb"`
	Ignorable        bool   `json:"ignorable"`
	ManagedResources []any  `json:"managedResources"`
}

// isRequired reports whether an error of the extender keeps every Pod from being bound
// (k8s.io/kubernetes/pkg/scheduler/schedule_one.go, findNodesThatPassExtenders and extendersBinding).
func (e extender) isRequired() bool {
	return !e.Ignorable && len(e.ManagedResources) == 0 && (e.FilterVerb != "" || e.BindVerb != "")
}

// checkExtenders adds its check to the result of a new scheduler that requires an extender which the current one does not.
func (r *Rehearser) checkExtenders(ctx context.Context, change Change, results Results) {
	next, _ := r.findClient(change, controlplane.Scheduler)
	current, hasCurrent := r.findClient(change.baseline(), controlplane.Scheduler)
	if !hasCurrent { // A node that joins or creates a cluster introduces nothing.
		return
	}
	known := r.listRequiredExtenders(current)
	added := slices.DeleteFunc(r.listRequiredExtenders(next), func(prefix string) bool { return slices.Contains(known, prefix) })
	if len(added) == 0 {
		return
	}
	outcome := errOverridden
	if !change.isOverridden(CheckExtenders) {
		outcome = r.probeExtenders(ctx, change, next, added)
	}
	results.addCheck(next.Manifest.String(), extendersCheck, outcome)
}

// listRequiredExtenders returns their URLs. The check scheduling reports a configuration that cannot be read.
func (r *Rehearser) listRequiredExtenders(scheduler temppod.Component) (prefixes []string) {
	var config struct {
		Extenders []extender `json:"extenders"`
	}
	data, err := r.RealVolumes.ReadMountedFile(scheduler.Manifest, scheduler.Container, scheduler.Get("config"))
	if err != nil || strictyaml.UnmarshalLenient(data, &config) != nil {
		return nil
	}
	for _, e := range config.Extenders {
		if e.isRequired() {
			prefixes = append(prefixes, e.URLPrefix)
		}
	}
	return prefixes
}

// probeExtenders returns the worst outcome: a failure, or else one that a later attempt may decide, or else any other.
func (r *Rehearser) probeExtenders(ctx context.Context, change Change, scheduler temppod.Component, prefixes []string) (outcome error) {
	for _, prefix := range prefixes {
		err := r.probeExtender(ctx, change, scheduler, prefix)
		if temppod.VerdictOf(err) == temppod.Failed {
			return err
		}
		if err != nil && temppod.ShortageOf(outcome) == 0 {
			outcome = err
		}
	}
	return outcome
}

// probeExtender connects to an extender. Its messages have only the address, because the URL may come from a Secret.
func (r *Rehearser) probeExtender(ctx context.Context, change Change, scheduler temppod.Component, prefix string) error {
	target, err := url.Parse(prefix)
	if err != nil || !slices.Contains([]string{"http", "https"}, target.Scheme) {
		return temppod.NewVerdictError(temppod.Failed, "the urlPrefix of an extender is not an HTTP or HTTPS URL")
	}
	if !connectsLikeAgent(scheduler, target.Hostname()) {
		return temppod.NewVerdictError(temppod.Inconclusive, "the scheduler has another way to its extender at %s than the agent", target.Host)
	}
	err = r.awaitConnection(ctx, net.JoinHostPort(target.Hostname(), cmp.Or(target.Port(), target.Scheme)))
	switch {
	case err == nil:
		return nil
	case mayProvideExtender(change, scheduler):
		return temppod.NewVerdictError(temppod.Inconclusive,
			"the extender at %s does not answer, but may be a container that a rehearsal does not run", target.Host)
	case isAbsentServer(err):
		return temppod.NewVerdictError(temppod.Failed, "all Pods need the extender at %s, which does not answer (%v)", target.Host, err)
	default:
		return temppod.NewShortageError(temppod.LacksTime, "the extender at %s has not answered in time (%v)", target.Host, err)
	}
}

// awaitConnection opens and closes a TCP connection. It repeats a failed attempt, because the server may be restarting.
func (r *Rehearser) awaitConnection(ctx context.Context, address string) error {
	dialer := net.Dialer{Timeout: extenderTimeout}
	for deadline := time.Now().Add(r.Scale(extenderTimeout)); ; {
		r.Heartbeat()
		connection, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			_ = connection.Close() // Nothing was sent.
			return nil
		}
		if time.Now().After(deadline) || !wait.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// isAbsentServer reports whether a connection has failed for a reason that a busy node cannot have caused.
func isAbsentServer(err error) bool {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return lookup.IsNotFound
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// connectsLikeAgent reports whether a scheduler reaches a host through the agent's network and resolver, and without a proxy.
func connectsLikeAgent(scheduler temppod.Component, host string) bool {
	spec := scheduler.Manifest.Pod.Spec
	_, parseErr := netip.ParseAddr(host)
	needsResolver := parseErr != nil && host != "localhost"
	hasOwnResolver := len(spec.HostAliases) > 0 || spec.DNSConfig != nil || spec.DNSPolicy == corev1.DNSClusterFirstWithHostNet
	hasProxy := slices.ContainsFunc(scheduler.Container.Env, func(variable corev1.EnvVar) bool {
		return slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY"}, strings.ToUpper(variable.Name))
	})
	// Go sends no request for a loopback address to a proxy (net/http, ProxyFromEnvironment).
	mayUseProxy := hasProxy && !controlplane.Endpoint{Host: host}.IsLoopback()
	return spec.HostNetwork && !mayUseProxy && !(needsResolver && hasOwnResolver)
}

// mayProvideExtender reports whether a change starts a program that is not a control plane component: in another Pod, or
// beside the scheduler.
func mayProvideExtender(change Change, scheduler temppod.Component) bool {
	spec := scheduler.Manifest.Pod.Spec
	hasSidecar := len(controlplane.LongRunningContainers(spec)) > len(temppod.ListComponents(scheduler.Manifest.Pod))
	return hasSidecar || slices.ContainsFunc(change.Incoming, func(m render.Manifest) bool { return len(temppod.ListComponents(m.Pod)) == 0 })
}
