package archive

import (
	"regexp"
	"time"
)

const (
	// Extension ends the name of a backup, and EncryptedExtension follows it in that of an encrypted one.
	Extension          = ".tar.zst"
	EncryptedExtension = ".age"

	timeLayout = "20060102T150405Z"
	// clusterDigits is the length of the cluster's identifier in a name.
	clusterDigits = 8
)

// Name identifies a backup. Clusters often share node names, so a name includes the cluster.
type Name struct {
	Node string
	// Cluster is the beginning of Description.Cluster.
	Cluster string
	Time    time.Time
}

// Name returns the name of the backup that d describes.
func (d Description) Name() Name {
	return Name{Node: d.Node, Cluster: d.Cluster[:min(len(d.Cluster), clusterDigits)], Time: d.Time.UTC().Truncate(time.Second)}
}

// String returns the name of the unencrypted file, such as "cp-1_3f9a0c1e_20261229T060000Z.tar.zst".
func (n Name) String() string {
	return n.Node + "_" + n.Cluster + "_" + n.Time.Format(timeLayout) + Extension
}

// HasSameOrigin reports whether two backups were taken on the same node of the same cluster.
func (n Name) HasSameOrigin(other Name) bool {
	return n.Node == other.Node && n.Cluster == other.Cluster
}

// The name of a node has no underscore.
var namePattern = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]*)_([0-9a-f]{8})_([0-9]{8}T[0-9]{6}Z)\.tar\.zst(\.age)?$`)

// ParseName parses the name of a file, which may be encrypted. It returns false if perch has not chosen that name.
func ParseName(file string) (Name, bool) {
	match := namePattern.FindStringSubmatch(file)
	if match == nil {
		return Name{}, false
	}
	taken, err := time.Parse(timeLayout, match[3])
	return Name{Node: match[1], Cluster: match[2], Time: taken}, err == nil
}
