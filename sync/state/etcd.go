package state

// EtcdBaseline describes an etcd member just before a change gives it another image. A rollback needs it to determine
// whether the old image can still read the data, because by then the member may not respond. It is never modified once
// it is recorded.
type EtcdBaseline struct {
	Image string `json:"image"`
	// Version is the version that the member reported, or the version of its data if it was down. It is empty if neither
	// could be read.
	Version string `json:"version,omitempty"`
	// Others lists the other members of the cluster.
	Others []EtcdMember `json:"others,omitempty"`
}

// EtcdCluster identifies the cluster of an etcd member just before a change replaces that member. It is never modified
// once it is recorded.
type EtcdCluster struct {
	// File is the manifest of the member.
	File string `json:"file"`
	ID   uint64 `json:"id,string"`
	// Others lists the other members. It is empty if the member was down.
	Others []EtcdMember `json:"others,omitempty"`
}

// IsStuckWithEtcdCluster reports whether a change cannot be rolled back, and ends only once etcd is in the recorded cluster.
func (t Transaction) IsStuckWithEtcdCluster() bool {
	return t.IsStuck() && t.EtcdCluster != nil
}

// EtcdMember holds the identity and the client URLs of an etcd member.
type EtcdMember struct {
	ID         uint64   `json:"id,string"`
	Name       string   `json:"name"`
	ClientURLs []string `json:"clientURLs"`
	// PeerURLs is set only in the journal of a restore.
	PeerURLs []string `json:"peerURLs,omitempty"`
}
