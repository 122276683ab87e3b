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
	// variantDigits is the length of a variant. It is too long to search for recipients that have the variant of others.
	variantDigits = 16
)

// Name identifies a backup. Clusters often share node names, so a name includes the cluster.
type Name struct {
	Node string
	// Cluster is the beginning of Description.Cluster.
	Cluster string
	Time    time.Time
	// Variant is empty, except in a copy whose recipients may differ from those of another copy of the same backup.
	Variant string
}

// Name returns the name of the backup that d describes.
func (d Description) Name() Name {
	return Name{Node: d.Node, Cluster: d.Cluster[:min(len(d.Cluster), clusterDigits)], Time: d.Time.UTC().Truncate(time.Second)}
}

// String returns the name of the unencrypted file, such as "cp-1_3f9a0c1e_20261229T060000Z.tar.zst".
func (n Name) String() string {
	name := n.Node + "_" + n.Cluster + "_" + n.Time.Format(timeLayout)
	if n.Variant != "" {
		name += "-" + n.Variant
	}
	return name + Extension
}

// ForRecipients returns the name of a copy for the recipients with the given hexadecimal hash.
func (n Name) ForRecipients(hash string) Name {
	n.Variant = hash[:variantDigits]
	return n
}

// Original returns the name of the backup of which n may be a variant.
func (n Name) Original() Name {
	n.Variant = ""
	return n
}

// HasSameOrigin reports whether two backups were taken on the same node of the same cluster.
func (n Name) HasSameOrigin(other Name) bool {
	return n.Node == other.Node && n.Cluster == other.Cluster
}

// The name of a node has no underscore.
var namePattern = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]*)_([0-9a-f]{8})_([0-9]{8}T[0-9]{6}Z)(?:-([0-9a-f]{16}))?\.tar\.zst(\.age)?$`)

// ParseName parses the name of a file, which may be encrypted. It returns false if perch has not chosen that name.
func ParseName(file string) (Name, bool) {
	match := namePattern.FindStringSubmatch(file)
	if match == nil {
		return Name{}, false
	}
	taken, err := time.Parse(timeLayout, match[3])
	return Name{Node: match[1], Cluster: match[2], Time: taken, Variant: match[4]}, err == nil
}
