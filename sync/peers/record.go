package peers

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/etcd"
)

// maxObservationGap bounds how much of the time between two observations counts toward GoneAfter. A peer that is unready at two distant moments may
// have been ready in between.
const maxObservationGap = 2 * time.Minute

// record holds what a Tracker has observed. Losing it is safe: the waits start again.
type record struct {
	Membership etcd.Membership `json:"membership"`
	Peers      []peer          `json:"peers,omitempty"`
	// HasWaiter is true while a change waits for a peer. The whole time between two observations counts then, so that a node on which `perch once` runs
	// only now and then also makes progress.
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
func (p peer) isGone() bool  { return p.UnreadyFor >= GoneAfter }

// find returns the peer with an ID, or the zero value.
func (r *record) find(id uint64) peer {
	if i := slices.IndexFunc(r.Peers, func(p peer) bool { return p.ID == id }); i >= 0 {
		return r.Peers[i]
	}
	return peer{}
}

// update replaces the peers with the results of one round of probes.
func (r *record) update(results []peerResult, now time.Time) {
	var peers []peer
	isWaitedFor := false
	for _, result := range results {
		previous := r.find(result.member.ID)
		current := peer{ID: result.member.ID, Name: result.member.Name, LastReadyURL: result.url}
		if result.problem != "" {
			current.LastReadyURL = previous.LastReadyURL
			current.Problem = result.problem
			// A peer that is gone needs no more bookkeeping, which spares the disk a write every minute.
			current.UnreadyFor = min(previous.UnreadyFor+r.unreadyTimeSince(previous, now), GoneAfter)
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

// unreadyTimeSince returns how much longer a peer counts as unready, given that it is unready now.
func (r *record) unreadyTimeSince(previous peer, now time.Time) time.Duration {
	if previous.CheckedAt.IsZero() {
		return 0
	}
	limit := maxObservationGap
	if r.HasWaiter {
		limit = GoneAfter
	}
	return min(max(now.Sub(previous.CheckedAt), 0), limit)
}

// loadRecord returns the empty record if the file is missing or damaged.
func loadRecord(file string) record {
	var r record
	data, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(data, &r) != nil {
		return record{}
	}
	return r
}

// save writes the record if it differs from the file.
func (t *Tracker) save() {
	if t.config.ReadOnly || reflect.DeepEqual(t.record, loadRecord(t.config.File)) {
		return
	}
	durable.WriteAdvisory(t.config.File, t.record) //nolint:errcheck // this process keeps the record in memory, and the next one waits again
}
