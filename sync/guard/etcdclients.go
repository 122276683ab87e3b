package guard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// etcdAddressSubject is the Of text of an objection to a changed address, which differs between hosts. Users copy it into their
// fleet files. Do not change it.
const etcdAddressSubject = "client address of etcd"

const etcdMoveAdvice = "to move etcd, first listen on both URLs and advertise only the new one, then change --etcd-servers, and then drop the old URL"

// EtcdCutoff is an advertised client URL on which etcd would no longer listen.
type EtcdCutoff struct {
	Objection
	Endpoint controlplane.Endpoint
}

// IsAddressChange reports whether etcd keeps the scheme and the port of the URL.
func (c EtcdCutoff) IsAddressChange() bool { return c.Of == etcdAddressSubject }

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
		before, _ := listEtcdClientListeners(render.Manifests{old}) // Unknown listeners serve no URL.
		after, isKnown := listEtcdClientListeners(successors)
		for _, clientURL := range member.List("advertise-client-urls") {
			endpoint, isValid := controlplane.ParseEndpoint(clientURL)
			advertised := controlplane.Listener{Endpoint: endpoint, HasTLS: strings.HasPrefix(clientURL, "https://")}
			if isKnown && isValid && isCutOff(advertised, before, after) {
				cutoffs = append(cutoffs, newEtcdCutoff(old.String(), advertised, after))
			}
		}
	}
	return cutoffs
}

// listEtcdClientListeners returns the listeners that serve gRPC, and false if the flags do not reveal them.
func listEtcdClientListeners(set render.Manifests) (listeners []controlplane.Listener, isKnown bool) {
	for _, m := range set {
		if member, isMember := controlplane.Find(m.Pod, etcd); isMember {
			all, isKnown := member.Listeners()
			if !isKnown {
				return nil, false
			}
			listeners = append(listeners, all...)
		}
	}
	return slices.DeleteFunc(listeners, func(l controlplane.Listener) bool { return l.Flag != controlplane.EtcdClientURLs }), true
}

// isCutOff reports whether other hosts can reach an advertised URL before a change, but not after it.
func isCutOff(advertised controlplane.Listener, before, after []controlplane.Listener) bool {
	serves := func(l controlplane.Listener) bool {
		return !l.IsLoopback() && l.HasTLS == advertised.HasTLS && l.MayAccept(advertised.Endpoint)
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
	var ports []string
	for _, listener := range after {
		if !listener.IsLoopback() {
			ports = append(ports, formatClientPort(listener))
		}
	}
	slices.Sort(ports)
	port := formatClientPort(advertised)
	objection := Objection{Guard: nodeselect.EtcdQuorum, BorrowsGuard: true}
	if slices.Contains(ports, port) {
		objection.Of = etcdAddressSubject
		objection.Reason = fmt.Sprintf("Pod %s would no longer listen on %s, which it advertises to the API servers; %s", pod, advertised.Endpoint, etcdMoveAdvice)
	} else {
		// Users copy the Of text into their fleet files. Do not change it.
		objection.Of = fmt.Sprintf("%s client port %s -> %s", pod, port, cmp.Or(strings.Join(slices.Compact(ports), ", "), "none"))
		objection.Reason = "API servers could no longer reach etcd on the port that it advertises; " + etcdMoveAdvice
	}
	return EtcdCutoff{Objection: objection, Endpoint: advertised.Endpoint}
}

func formatClientPort(l controlplane.Listener) string {
	if l.HasTLS {
		return fmt.Sprint(l.Port)
	}
	return fmt.Sprint(l.Port, " without TLS")
}
