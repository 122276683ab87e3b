package peers

import (
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/etcd"
)

// maxObservationGap limits how much of the time between two observations counts toward UnreadyTimeout. A peer that is
// unready at two distant points in time may have been ready in between.
const maxObservationGap = 2 * time.Minute

// record holds a Tracker's observations. If it is lost, the timeouts restart, and no peer is known to have been ready.
type record struct {
	Membership etcd.Membership `json:"membership"`
	Peers      []peer          `json:"peers,omitempty"`
	// Nodes holds the control-plane Nodes. It is nil unless the peers were found through them.
	Nodes *etcd.Membership `json:"nodes,omitempty"`
	// EtcdHosts holds the last result of Config.ListEtcdHosts.
	EtcdHosts []string `json:"etcdHosts,omitempty"`
	// HasWaiter is true while a change is waiting for a peer. The entire time between two observations then counts, so
	// that a node that runs `perch once` only occasionally also makes progress.
	HasWaiter bool `json:"hasWaiter,omitempty"`
}

type peer struct {
	ID           uint64 `json:"id"`
	Name         string `json:"name"`
	LastReadyURL string `json:"lastReadyURL,omitempty"`

	// The remaining fields are zero while the peer is ready.
	Problem    string        `json:"problem,omitempty"`
	UnreadyFor time.Duration `json:"unreadyFor,omitempty"`
	CheckedAt  time.Time     `json:"checkedAt,omitzero"`
}

func (p peer) isReady() bool { return p.Problem == "" }
func (p peer) isGone() bool  { return p.UnreadyFor >= UnreadyTimeout }

// findPeer returns the peer with the given ID, or the zero value.
func (r *record) findPeer(id uint64) peer {
	if i := slices.IndexFunc(r.Peers, func(p peer) bool { return p.ID == id }); i >= 0 {
		return r.Peers[i]
	}
	return peer{}
}

// listLostPeers returns the names of the peers that have once been ready, or nil if any peer is ready now. A member on
// which no API server has ever been seen may not be meant to have one.
func (r *record) listLostPeers() (names []string) {
	if slices.ContainsFunc(r.Peers, peer.isReady) {
		return nil
	}
	for _, p := range r.Peers {
		if p.LastReadyURL != "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// update replaces the peers with the results of one round of probes.
func (r *record) update(results []peerResult, now time.Time) {
	var peers []peer
	isWaitedFor := false
	for _, result := range results {
		previous := r.findPeer(result.member.ID)
		current := peer{ID: result.member.ID, Name: result.member.Name, LastReadyURL: result.url}
		if result.problem != "" {
			current.LastReadyURL = previous.LastReadyURL
			current.Problem = result.problem
			// Capping the value keeps the record of a dead peer constant, which avoids a disk write every minute.
			current.UnreadyFor = min(previous.UnreadyFor+r.unreadyTimeSince(previous, now), UnreadyTimeout)
			if !current.isGone() {
				current.CheckedAt = now.UTC()
				isWaitedFor = true
			}
		}
		peers = append(peers, current)
	}
	r.Peers = peers
	r.HasWaiter = r.HasWaiter && isWaitedFor
}

// markReady records the results of the peers that are ready, and ignores the others.
func (r *record) markReady(results []peerResult) {
	for _, result := range results {
		i := slices.IndexFunc(r.Peers, func(p peer) bool { return p.ID == result.member.ID })
		if i >= 0 && result.problem == "" {
			r.Peers[i] = peer{ID: result.member.ID, Name: result.member.Name, LastReadyURL: result.url}
		}
	}
}

// unreadyTimeSince returns the time to add to the unready duration of a peer that is still unready.
func (r *record) unreadyTimeSince(previous peer, now time.Time) time.Duration {
	if previous.CheckedAt.IsZero() {
		return 0
	}
	limit := maxObservationGap
	if r.HasWaiter {
		limit = UnreadyTimeout
	}
	return min(max(now.Sub(previous.CheckedAt), 0), limit)
}

// loadRecord reads a record from a file. It returns an empty record if the file is missing or corrupt.
func loadRecord(file string) record {
	return durable.ReadJSONOrZero[record](file)
}

// save writes the record if it differs from the file.
func (t *Tracker) save() {
	if t.config.ReadOnly || reflect.DeepEqual(t.record, loadRecord(t.config.File)) {
		return
	}
	durable.WriteJSONNoSync(t.config.File, t.record) //nolint:errcheck // The record stays in memory, and the next observation tries again.
}
