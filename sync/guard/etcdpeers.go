package guard

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// PeerCutoff is a listener for peers that a member would give up.
type PeerCutoff struct {
	EtcdCutoff
	// Member is the installed manifest.
	Member render.Manifest
	// AdvertisedURLs holds the peer URLs that the new manifest advertises.
	AdvertisedURLs []string

	before, after []controlplane.Listener
}

// FindPeerCutoffs returns the listeners that a change takes from the other members. It is not part of Check, because only the member
// list tells which URLs they use: etcd reads --initial-advertise-peer-urls only when a member has no data.
//
// A rollback would come too late. Such a member stays healthy for as long as it can connect to a leader.
func FindPeerCutoffs(c Change) (cutoffs []PeerCutoff) {
	for _, old := range c.Before {
		// The Pod may have been renamed.
		successors := slices.DeleteFunc(slices.Clone(c.After), func(m render.Manifest) bool { return m.File != old.File && c.Before.Of(m.File) != nil })
		_, next, remains := controlplane.FindAmong(successors.ListPods(), etcd)
		before, _ := listEtcdListeners(render.Manifests{old}, controlplane.EtcdPeerURLs) // Unknown listeners serve no URL.
		after, isKnown := listEtcdListeners(successors, controlplane.EtcdPeerURLs)
		for _, listener := range before {
			if remains && isKnown && isCutOff(listener, before, after) {
				cutoff := newCutoff(EtcdPeerPort, EtcdPeerAddress, old.String(), listener, after)
				cutoff.Reason = fmt.Sprintf("the other members could no longer connect to %s, and etcd loses its quorum once all have such a change; "+
					"to move a peer URL, first list both in --listen-peer-urls, then run `etcdctl member update`, and then drop the old one", listener)
				cutoffs = append(cutoffs, PeerCutoff{EtcdCutoff: cutoff, Member: old, AdvertisedURLs: next.List("initial-advertise-peer-urls"), before: before, after: after})
			}
		}
	}
	return cutoffs
}

// Drops reports whether a peer URL would be lost with the listener.
func (c PeerCutoff) Drops(peerURL string) bool {
	target := parseListener(peerURL)
	return c.Endpoint.MayAccept(target.Endpoint) && isCutOff(target, c.before, c.after)
}
