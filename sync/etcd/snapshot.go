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

	"github.com/dustin/go-humanize"
	"github.com/sirupsen/logrus"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/headroom"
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
	if err := e.checkFreeSpace(headroom.Disk{}, size); err != nil {
		return "", fmt.Errorf("take etcd snapshot: %w", err)
	}
	name := snapshotName(old, member, time.Now())
	path := filepath.Join(e.config.Dir, name)
	started := time.Now()
	if _, err := a.saveSnapshot(ctx, path, saveOptions{isDurable: true, expectedBytes: size, progress: progress}); err != nil {
		return "", err
	}
	e.config.Log.WithFields(logrus.Fields{"pod": podName(old), "file": path, "bytes": size, "took": time.Since(started).Round(time.Millisecond)}).Info("saved etcd snapshot")
	// A failure to prune does not affect the new snapshot.
	if err := e.pruneSnapshots(old, name); err != nil {
		e.config.Log.WithError(err).Warn("failed to remove old etcd snapshots")
	}
	return path, nil
}

// CheckSnapshotSpace returns an error if Snapshot would leave less space than the given limits require. A member that is
// down or has an alarm is exempt, because the change may be what repairs it.
func (e *Client) CheckSnapshotSpace(ctx context.Context, pod *corev1.Pod, limits headroom.Disk) error {
	usage, err := e.Usage(ctx, pod)
	if err != nil || len(usage.Alarms) > 0 || e.prepareSnapshotDir() != nil {
		return nil //nolint:nilerr // Snapshot reports the errors that matter.
	}
	return e.checkFreeSpace(limits, usage.SizeBytes)
}

func (e *Client) checkFreeSpace(limits headroom.Disk, databaseBytes int64) error {
	err := limits.Check(e.config.Dir, EstimateSnapshotBytes(databaseBytes))
	if errors.As(err, new(*headroom.SpaceError)) {
		return fmt.Errorf("%w; free up space, or set etcd.snapshots to another directory", err)
	}
	return err
}

// EstimateSnapshotBytes returns the space for the snapshot of a database that may grow by a fifth in the meantime.
func EstimateSnapshotBytes(databaseBytes int64) int64 { return databaseBytes + databaseBytes/5 }

// SnapshotFile describes a verified snapshot.
type SnapshotFile struct {
	// Hash is the hash with which the file ends, in hexadecimal.
	Hash      string
	SizeBytes int64
}

// SaveTemporarySnapshot saves a verified snapshot of a Pod's member for a caller that removes it soon. The file is not
// flushed, because the disk may be etcd's own. An open stream blocks a defragmentation, and with it the member, so the path
// must be on a local disk.
func (e *Client) SaveTemporarySnapshot(ctx context.Context, pod *corev1.Pod, path string) (SnapshotFile, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return SnapshotFile{}, err
	}
	return local.saveSnapshot(ctx, path, saveOptions{progress: func(string) {}})
}

type saveOptions struct {
	// isDurable makes the file survive a loss of power.
	isDurable bool
	// expectedBytes appears in the messages that progress receives.
	expectedBytes int64
	progress      func(string)
}

// saveSnapshot downloads a snapshot, checks it against its trailing hash, and moves it to path. It leaves no partial file.
func (a localMember) saveSnapshot(ctx context.Context, path string, options saveOptions) (SnapshotFile, error) {
	tempPath := filepath.Join(filepath.Dir(path), "."+filepath.Base(path))
	var saved SnapshotFile
	download := func(file *os.File) error {
		verifier := newSnapshotVerifier()
		err := a.dialer.call(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			return downloadSnapshot(ctx, conn, io.MultiWriter(file, verifier), options.expectedBytes, options.progress)
		})
		if err != nil {
			return a.dialer.explainDenial(err)
		}
		options.progress("verifying etcd snapshot")
		saved.SizeBytes = verifier.size
		saved.Hash, err = verifier.finish()
		return err
	}
	var err error
	if options.isDurable {
		err = durable.Create(tempPath, nil, download)
	} else {
		err = durable.CreateNoSync(tempPath, download)
	}
	if err == nil {
		err = os.Rename(tempPath, path)
	}
	if err == nil && options.isDurable {
		err = durable.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return SnapshotFile{}, fmt.Errorf("take etcd snapshot: %w", errors.Join(err, durable.Remove(tempPath)))
	}
	return saved, nil
}

// downloadSnapshot streams a snapshot to w. It fails if the stream stalls.
func downloadSnapshot(ctx context.Context, conn grpc.ClientConnInterface, w io.Writer, size int64, progress func(string)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stallTimer := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no data received for %s", stallTimeout)) })
	defer stallTimer.Stop()
	progress(fmt.Sprintf("taking etcd snapshot: 0 of %s", formatSize(size)))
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
			progress(fmt.Sprintf("taking etcd snapshot: %s of %s", formatSize(written), formatSize(size)))
		}
	}
}

func formatSize(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }
