package etcd

import (
	"context"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
)

// DataFormat describes the data of a running member.
type DataFormat struct {
	// StorageVersion is the oldest minor version that can start on the data. It is nil if the member does not respond,
	// or is older than etcd 3.6.
	StorageVersion *version.Version
	// IsDowngradeEnabled is true after `etcdctl downgrade enable`, even if the member has yet to convert its data.
	IsDowngradeEnabled bool
}

// DataFormat asks a member for the format of its data. The request needs no quorum.
func (e *Client) DataFormat(ctx context.Context, member render.Manifest) DataFormat {
	status := e.localStatus(ctx, member.Pod)
	return DataFormat{
		StorageVersion:     parseVersion(status.GetStorageVersion()),
		IsDowngradeEnabled: status.GetDowngradeInfo().GetEnabled(),
	}
}
