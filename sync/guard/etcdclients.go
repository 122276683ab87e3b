package guard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

const etcdMoveAdvice = "to move etcd, first listen on both URLs and advertise only the new one, then change --etcd-servers, and then drop the old URL"

// EtcdCutoff is a URL on which etcd would no longer listen.
type EtcdCutoff struct {
	Objection
	Endpoint controlplane.Endpoint
}

// IsAddressChange reports whether etcd keeps the scheme and the port of the URL.
func (c EtcdCutoff) IsAddressChange() bool {
	return c.Rule == EtcdClientAddress || c.Rule == EtcdPeerAddress
}

// FindEtcdCutoffs returns the URLs that a change takes from the clients of a host without an API server. It is not part of
// Check, because only the host can tell whether such a URL still answers.
//
// A rollback would come too late. The member is healthy on its new URL, and the API servers fail only once the last one has moved.
func FindEtcdCutoffs(c Change) (cutoffs []EtcdCutoff) {
	if !controlplane.IsEtcdHost(c.After.ListPods()) {
		return nil
	}
	for _, old := range c.Before {
		member, isMember := controlplane.Find(old.Pod, etcd)
		if !isMember {
			continue
		}
		successors := c.After // The Pod may have been renamed.
		if same := c.After.Of(old.File); same != nil {
			successors = render.Manifests{*same}
		}
		before, _ := listEtcdListeners(render.Manifests{old}, controlplane.EtcdClientURLs) // Unknown listeners serve no URL.
		after, isKnown := listEtcdListeners(successors, controlplane.EtcdClientURLs)
		for _, clientURL := range member.List("advertise-client-urls") {
			if advertised := parseListener(clientURL); isKnown && isCutOff(advertised, before, after) {
				cutoffs = append(cutoffs, newEtcdCutoff(old.String(), advertised, after))
			}
		}
	}
	return cutoffs
}

// listEtcdListeners returns the listeners of one flag, and false if the flags do not reveal them.
func listEtcdListeners(set render.Manifests, flag string) (listeners []controlplane.Listener, isKnown bool) {
	for _, m := range set {
		if member, isMember := controlplane.Find(m.Pod, etcd); isMember {
			all, isKnown := member.Listeners()
			if !isKnown {
				return nil, false
			}
			listeners = append(listeners, all...)
		}
	}
	return slices.DeleteFunc(listeners, func(l controlplane.Listener) bool { return l.Flag != flag }), true
}

// parseListener returns the listener that a URL needs. An invalid URL yields port 0, which no listener has.
func parseListener(address string) controlplane.Listener {
	endpoint, _ := controlplane.ParseEndpoint(address)
	return controlplane.Listener{Endpoint: endpoint, HasTLS: strings.HasPrefix(address, "https://")}
}

func mayServe(listener, target controlplane.Listener) bool {
	return listener.HasTLS == target.HasTLS && listener.MayAccept(target.Endpoint)
}

// isCutOff reports whether other hosts can reach an advertised URL before a change, but not after it.
func isCutOff(advertised controlplane.Listener, before, after []controlplane.Listener) bool {
	serves := func(l controlplane.Listener) bool {
		return !l.IsLoopback() && mayServe(l, advertised)
	}
	for _, old := range before {
		// A host name matches every address, so the new listener must also cover the old one.
		replacesOld := func(l controlplane.Listener) bool { return serves(l) && l.MayAccept(old.Endpoint) }
		if serves(old) && slices.ContainsFunc(after, replacesOld) {
			return false
		}
	}
	return !advertised.IsLoopback() && slices.ContainsFunc(before, serves)
}

func newEtcdCutoff(pod string, advertised controlplane.Listener, after []controlplane.Listener) EtcdCutoff {
	cutoff := newCutoff(EtcdClientPort, EtcdClientAddress, pod, advertised, after)
	cutoff.Reason = "API servers could no longer reach etcd on the port that it advertises; " + etcdMoveAdvice
	if cutoff.IsAddressChange() {
		cutoff.Reason = fmt.Sprintf("Pod %s would no longer listen on %s, which it advertises to the API servers; %s", pod, advertised.Endpoint, etcdMoveAdvice)
	}
	return cutoff
}

// newCutoff returns a cutoff without a reason.
func newCutoff(portRule, addressRule *Rule, pod string, lost controlplane.Listener, after []controlplane.Listener) EtcdCutoff {
	var ports []string
	for _, listener := range after {
		if !listener.IsLoopback() {
			ports = append(ports, formatPort(listener))
		}
	}
	slices.Sort(ports)
	objection := addressRule.Object("")
	if port := formatPort(lost); !slices.Contains(ports, port) {
		objection = portRule.Object("", pod, port, cmp.Or(strings.Join(slices.Compact(ports), ", "), "none"))
	}
	return EtcdCutoff{Objection: objection, Endpoint: lost.Endpoint}
}

func formatPort(l controlplane.Listener) string {
	if l.HasTLS {
		return fmt.Sprint(l.Port)
	}
	return fmt.Sprint(l.Port, " without TLS")
}
