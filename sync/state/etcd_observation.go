package state

import (
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	etcdObservationFile = "etcd-status.json"
	defragmentationFile = "defragmentation.json"
)

// EtcdUsage describes the database of an etcd member.
type EtcdUsage struct {
	Revision int64 `json:"revision,omitempty"`
	// SizeBytes is the size of the file, which counts against the quota. InUseBytes excludes its free pages.
	SizeBytes  int64 `json:"sizeBytes,omitempty"`
	InUseBytes int64 `json:"inUseBytes,omitempty"`
	// QuotaBytes is zero if there is no quota, or if it is unknown.
	QuotaBytes int64 `json:"quotaBytes,omitempty"`
	// Alarms lists the names of the cluster's active alarms, such as NOSPACE.
	Alarms []string `json:"alarms,omitempty"`
}

// EtcdObservation is what the agent has last seen of this node's etcd member, or of the external etcd of its API server.
type EtcdObservation struct {
	EtcdUsage
	// IsExternal is true if no member runs on this node. The usage is then that of the largest database.
	IsExternal bool `json:"external,omitempty"`
	// Name is the name of the member.
	Name string `json:"name,omitempty"`
	// Others lists the other members of its cluster.
	Others []EtcdMember `json:"others,omitempty"`
	// Foreign lists the names of those that respond as members of another cluster. For an external etcd, it lists endpoints.
	Foreign []string `json:"foreign,omitempty"`
	// Lost holds the time since which each of them has not responded, by name. It is replaced and never modified.
	Lost map[string]time.Time `json:"lost,omitempty"`
	// IsOutdated is true if one of them was restored without this member.
	IsOutdated bool `json:"outdated,omitempty"`
	// LacksQuorum is true if the member, or each endpoint of an external etcd, has no quorum.
	LacksQuorum bool `json:"noQuorum,omitempty"`
	// Position is the last one that a quorum has confirmed.
	Position DataPosition `json:"position,omitzero"`
	// Loss is the reason of EtcdData.Loss, or empty.
	Loss string `json:"loss,omitempty"`
}

// IsUnhealthy reports whether etcd has an alarm, has split, or has lost its quorum or its data. Its Pod may be ready
// nevertheless. The observation may be nil.
func (o *EtcdObservation) IsUnhealthy() bool {
	if o == nil {
		return false
	}
	rejectsWrites := len(o.Alarms) > 0 || o.LacksQuorum
	return rejectsWrites || len(o.Foreign) > 0 || o.Loss != ""
}

// ReadEtcdObservation returns the last observation, or nil.
func ReadEtcdObservation(dir string) *EtcdObservation {
	return durable.ReadJSONOrZero[*EtcdObservation](filepath.Join(dir, etcdObservationFile))
}

// SaveEtcdObservation records an observation, or that there is no member if it is nil. The file is advisory.
func SaveEtcdObservation(dir string, observation *EtcdObservation) error {
	path := filepath.Join(dir, etcdObservationFile)
	if observation == nil {
		return durable.Remove(path)
	}
	return durable.WriteJSONNoSync(path, observation)
}

// Defragmentation describes the last restart with which the agent defragmented the member.
type Defragmentation struct {
	Time time.Time `json:"time"`
	// Digest is that of the member's manifest, and SizeBytes the size of its database before the restart.
	Digest    string `json:"digest"`
	SizeBytes int64  `json:"sizeBytes"`
	// HasShrunk is true once the database has been smaller than that.
	HasShrunk bool `json:"shrunk,omitempty"`
}

// ReadDefragmentation returns the last such restart, or nil.
func ReadDefragmentation(dir string) *Defragmentation {
	return durable.ReadJSONOrZero[*Defragmentation](filepath.Join(dir, defragmentationFile))
}

// SaveDefragmentation records a restart durably.
func SaveDefragmentation(dir string, last Defragmentation) error {
	return durable.WriteJSON(filepath.Join(dir, defragmentationFile), last)
}
