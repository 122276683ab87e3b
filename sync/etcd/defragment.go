package etcd

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// CanDefragmentOnline reports whether a running member of a version can be defragmented safely. Before 3.5.23 and 3.6.5,
// a snapshot from the leader at the same time could corrupt it, and before 3.5.17 an error made it panic (etcd's changelog).
func CanDefragmentOnline(text string, isOnlyMember bool) bool {
	v, err := version.ParseGeneric(text)
	switch {
	case err != nil:
		return false
	case isOnlyMember:
		return v.AtLeast(version.MustParseGeneric("3.5.17"))
	case v.LessThan(version.MajorMinor(3, 6)):
		return v.AtLeast(version.MustParseGeneric("3.5.23"))
	default:
		return v.AtLeast(version.MustParseGeneric("3.6.5"))
	}
}

const startupDefragmentationFlag = "bootstrap-defrag-threshold-megabytes"

// StartupDefragmentationFlag returns the flag with which a member defragments its database when it starts. The version may
// be nil.
func StartupDefragmentationFlag(v *version.Version) string {
	if v != nil && v.LessThan(version.MajorMinor(3, 6)) {
		return "--experimental-" + startupDefragmentationFlag + "=32"
	}
	return "--" + startupDefragmentationFlag + "=32"
}

// StartupDefragmentationBytes returns the unused space from which a member defragments its database when it starts, or zero
// if it never does (server/etcdserver/bootstrap.go, maybeDefragBackend).
func StartupDefragmentationBytes(member controlplane.Component) int64 {
	for _, flag := range []string{startupDefragmentationFlag, "experimental-" + startupDefragmentationFlag} {
		if megabytes, err := strconv.ParseInt(member.Get(flag), 10, 32); err == nil && megabytes > 0 {
			return megabytes << 20
		}
	}
	return 0
}

// CheckRoomToDefragment returns an error unless a copy of the live data fits beside the database, with a fifth to spare. It
// returns nil if the place of the database is unknown.
func (d Data) CheckRoomToDefragment(inUseBytes int64) error {
	var fs unix.Statfs_t
	if d.DatabaseDir == "" {
		return nil
	}
	// The agent cannot enter the data directory of an etcd that is not root, but it can ask about that directory itself.
	err := unix.Statfs(d.DatabaseDir, &fs)
	for dir := d.DatabaseDir; errors.Is(err, unix.EACCES) && dir != "/"; {
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &fs)
	}
	if err != nil {
		return fmt.Errorf("check free space in %s: %w", d.DatabaseDir, err)
	}
	if free := int64(fs.Bavail) * int64(fs.Bsize); free < inUseBytes+inUseBytes/5 { //nolint:gosec,unconvert // Block counts are far below 2^63, and macOS has other types.
		return fmt.Errorf("%s has too little free space for a second copy of the data in use", d.DatabaseDir)
	}
	return nil
}
