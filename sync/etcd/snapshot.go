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

// ErrDown means that no snapshot was taken, because the member does not run. Its data are untouched.
var ErrDown = errors.New("etcd does not run here")

// stall is how long a snapshot may send nothing.
const stall = 30 * time.Second

// Snapshot saves the data of Pod old's member, and returns the file's path. The file is then complete and durable, and older ones beyond Config.Keep are
// removed. After an error nothing is left. Progress may be nil.
//
// The file is for etcdutl snapshot restore, which is left to a person: a member that comes back with old data harms the others.
func (e *Etcd) Snapshot(ctx context.Context, old *corev1.Pod, progress func(string)) (string, error) {
	if progress == nil {
		progress = func(string) {}
	}
	a, err := e.access(old)
	if err != nil {
		return "", err
	}
	if err := e.prepareFolder(); err != nil {
		return "", fmt.Errorf("prepare for a snapshot of etcd: %w", err)
	}
	own, listed, _, err := e.start(ctx, a)
	if errors.Is(err, errRefused) || errors.Is(err, errSilent) && a.saysNoLeader(ctx) { // nothing of it can be asked, and its change may be its cure
		return "", fmt.Errorf("%w: %w", ErrDown, err)
	}
	if err != nil {
		return "", fmt.Errorf("take a snapshot of etcd: %w", err)
	}
	size, member := own.DbSize, ""
	if i := slices.IndexFunc(listed, func(m *etcdserverpb.Member) bool { return m.ID == own.Header.GetMemberId() }); i >= 0 {
		member = listed[i].Name
	}
	if err := e.room(size); err != nil {
		return "", err
	}
	name := snapshotName(old, member, time.Now())
	path := filepath.Join(e.config.Dir, name)
	started := time.Now()
	if err := e.keep(ctx, a, path, size, progress); err != nil {
		return "", fmt.Errorf("take a snapshot of etcd: %w", err)
	}
	e.config.Log.WithFields(logrus.Fields{"pod": podName(old), "file": path, "bytes": size, "took": time.Since(started).Round(time.Millisecond)}).Info("kept a snapshot of etcd")
	if err := e.retain(old, name); err != nil { // the new one is there all the same
		e.config.Log.WithError(err).Warn("could not remove older snapshots of etcd")
	}
	return path, nil
}

// room keeps the file system from being filled, which may be the one that etcd's data are on. A twentieth of it is left, and the data
// may grow by a fifth meanwhile.
func (e *Etcd) room(size int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(e.config.Dir, &fs); err != nil {
		return fmt.Errorf("see how much room there is in %s: %w", e.config.Dir, err)
	}
	free, whole := int64(fs.Bavail)*fs.Bsize, int64(fs.Blocks)*fs.Bsize
	if needed := size + size/5 + whole/20; free < needed {
		return fmt.Errorf("take a snapshot of etcd: its data are %s, and of %s only %s are free; with some left to spare %s are needed; make room, or set etcd.snapshots to a folder elsewhere",
			mebibytes(size), e.config.Dir, mebibytes(free), mebibytes(needed))
	}
	return nil
}

// keep makes path, or leaves nothing.
func (e *Etcd) keep(ctx context.Context, a access, path string, size int64, progress func(string)) error {
	part := filepath.Join(filepath.Dir(path), "."+filepath.Base(path))
	err := durable.Create(part, nil, func(file *os.File) error {
		return a.keys.ask(ctx, a.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			return download(ctx, conn, file, size, progress)
		})
	})
	if err == nil {
		progress("verifying the snapshot of etcd")
		err = verify(part)
	}
	if err == nil {
		err = os.Rename(part, path)
	}
	if err != nil {
		return errors.Join(err, durable.Remove(part))
	}
	return durable.SyncDir(filepath.Dir(path))
}

// download writes the data as they arrive, and gives up if the stream stalls.
func download(ctx context.Context, conn grpc.ClientConnInterface, to io.Writer, size int64, progress func(string)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(stall, func() { cancel(fmt.Errorf("nothing came for %s", stall)) })
	defer watch.Stop()
	progress(fmt.Sprintf("taking a snapshot of etcd: 0 of %s", mebibytes(size)))
	stream, err := etcdserverpb.NewMaintenanceClient(conn).Snapshot(ctx, &etcdserverpb.SnapshotRequest{})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	var written int64
	for told := time.Now(); ; {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return cmp.Or(context.Cause(ctx), err)
		}
		watch.Reset(stall)
		n, err := to.Write(part.Blob)
		if err != nil {
			return err // our disk's, not the member's
		}
		if written += int64(n); time.Since(told) >= time.Second {
			told = time.Now()
			progress(fmt.Sprintf("taking a snapshot of etcd: %s of %s", mebibytes(written), mebibytes(size)))
		}
	}
}

func mebibytes(n int64) string {
	const unit = 1 << 20
	if n < 10*unit {
		return fmt.Sprintf("%.1f MiB", float64(n)/unit)
	}
	return fmt.Sprintf("%d MiB", n/unit)
}
