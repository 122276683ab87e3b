package health

import (
	"context"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/headroom"
)

// diskQueryTimeout limits how much a runtime that does not respond delays a write of a rollback.
const diskQueryTimeout = 2 * time.Second

// FindFullDisk returns a directory of the kubelet or the container runtime in which there is no room to start a Pod. It
// returns an empty string if none is known. It writes to these disks, which may be etcd's, so an idle agent must not call it.
func (n *Node) FindFullDisk(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, diskQueryTimeout)
	defer cancel()
	dirs := slices.Concat(n.config.KubeletDirs, n.client.ListRuntimeDirs(ctx))
	if i := slices.IndexFunc(dirs, headroom.IsFull); i >= 0 {
		return dirs[i]
	}
	return ""
}
