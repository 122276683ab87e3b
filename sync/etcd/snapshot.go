package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/durable"
)

// ErrDown means that no snapshot was taken because the member is not running. Its data is untouched.
var ErrDown = errors.New("the local etcd member is not running")

// stallTimeout is how long a snapshot stream may go without delivering data.
const stallTimeout = 30 * time.Second

// Snapshot saves the data of Pod old's member and returns the path of the file. On success, the file is complete and
// durable, and snapshots in excess of Config.MaxSnapshots have been removed. On failure, no file is left behind.
// progress may be nil.
//
// The file is input for `etcdutl snapshot restore`. Restoring is left to the operator, because a member that rejoins
// with old data harms the cluster.
func (e *Client) Snapshot(ctx context.Context, old *corev1.Pod, progress func(string)) (string, error) {
	if progress == nil {
		progress = func(string) {}
	}
	a, err := e.locateMember(old)
	if err != nil {
		return "", err
	}
	if err := e.prepareSnapshotDir(); err != nil {
		return "", fmt.Errorf("prepare etcd snapshot directory: %w", err)
	}
	status, members, _, err := e.queryLocalMember(ctx, a)
	isDown := errors.Is(err, errNotListening) || (errors.Is(err, errNoResponse) && a.reportsNoLeader(ctx))
	if isDown {
		// The member serves no requests, and the change may be what repairs it.
		return "", fmt.Errorf("%w: %w", ErrDown, err)
	}
	if err != nil {
		return "", fmt.Errorf("take etcd snapshot: %w", err)
	}
	size := status.DbSize
	var member string
	if i := slices.IndexFunc(members, func(m *etcdserverpb.Member) bool { return m.ID == status.Header.GetMemberId() }); i >= 0 {
		member = members[i].Name
	}
	if err := e.checkFreeSpace(size); err != nil {
		return "", err
	}
	name := snapshotName(old, member, time.Now())
	path := filepath.Join(e.config.Dir, name)
	started := time.Now()
	if err := e.saveSnapshot(ctx, a, path, size, progress); err != nil {
		return "", fmt.Errorf("take etcd snapshot: %w", err)
	}
	e.config.Log.WithFields(logrus.Fields{"pod": podName(old), "file": path, "bytes": size, "took": time.Since(started).Round(time.Millisecond)}).Info("saved etcd snapshot")
	// A failure to prune does not affect the new snapshot.
	if err := e.pruneSnapshots(old, name); err != nil {
		e.config.Log.WithError(err).Warn("failed to remove old etcd snapshots")
	}
	return path, nil
}

// StreamSnapshot writes a snapshot of a Pod's member to w, checks it against its trailing hash, and returns that hash. An
// open stream blocks a defragmentation, and with it the member, so w must be a local file.
func (e *Client) StreamSnapshot(ctx context.Context, pod *corev1.Pod, w io.Writer) (string, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return "", err
	}
	verifier := newSnapshotVerifier()
	err = local.dialer.call(ctx, local.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return downloadSnapshot(ctx, conn, io.MultiWriter(w, verifier), 0, func(string) {})
	})
	if err != nil {
		return "", fmt.Errorf("take etcd snapshot: %w", err)
	}
	return verifier.finish()
}

// checkFreeSpace returns an error if a snapshot could fill the file system, which may also hold etcd's data. It
// reserves 5% of the file system and allows for the database to grow by 20% in the meantime.
func (e *Client) checkFreeSpace(size int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(e.config.Dir, &fs); err != nil {
		return fmt.Errorf("check free space in %s: %w", e.config.Dir, err)
	}
	blockSize := int64(fs.Bsize)                                          // The field has another type on macOS.
	free, total := int64(fs.Bavail)*blockSize, int64(fs.Blocks)*blockSize //nolint:gosec // Block counts are far below 2^63.
	if needed := size + size/5 + total/20; free < needed {
		return fmt.Errorf("take etcd snapshot: the database is %s, but %s has only %s free and %s is required including headroom; "+
			"free up space, or set etcd.snapshots to another directory",
			formatMiB(size), e.config.Dir, formatMiB(free), formatMiB(needed))
	}
	return nil
}

// saveSnapshot downloads and verifies a snapshot, and moves it to path. It leaves no partial file behind.
func (e *Client) saveSnapshot(ctx context.Context, a localMember, path string, size int64, progress func(string)) error {
	tempPath := filepath.Join(filepath.Dir(path), "."+filepath.Base(path))
	err := durable.Create(tempPath, nil, func(file *os.File) error {
		return a.dialer.call(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			return downloadSnapshot(ctx, conn, file, size, progress)
		})
	})
	if err == nil {
		progress("verifying etcd snapshot")
		_, err = VerifySnapshot(tempPath)
	}
	if err == nil {
		err = os.Rename(tempPath, path)
	}
	if err != nil {
		return errors.Join(err, durable.Remove(tempPath))
	}
	return durable.SyncDir(filepath.Dir(path))
}

// downloadSnapshot streams a snapshot to w. It fails if the stream stalls.
func downloadSnapshot(ctx context.Context, conn grpc.ClientConnInterface, w io.Writer, size int64, progress func(string)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stallTimer := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no data received for %s", stallTimeout)) })
	defer stallTimer.Stop()
	progress(fmt.Sprintf("taking etcd snapshot: 0 of %s", formatMiB(size)))
	stream, err := etcdserverpb.NewMaintenanceClient(conn).Snapshot(ctx, &etcdserverpb.SnapshotRequest{})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	var written int64
	for lastProgress := time.Now(); ; {
		chunk, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return cmp.Or(context.Cause(ctx), err)
		}
		stallTimer.Reset(stallTimeout)
		n, err := w.Write(chunk.Blob)
		if err != nil {
			return err // This is a local disk error, not an error from the member.
		}
		written += int64(n)
		if time.Since(lastProgress) >= time.Second {
			lastProgress = time.Now()
			progress(fmt.Sprintf("taking etcd snapshot: %s of %s", formatMiB(written), formatMiB(size)))
		}
	}
}

func formatMiB(n int64) string {
	const unit = 1 << 20
	if n < 10*unit {
		return fmt.Sprintf("%.1f MiB", float64(n)/unit)
	}
	return fmt.Sprintf("%d MiB", n/unit)
}
