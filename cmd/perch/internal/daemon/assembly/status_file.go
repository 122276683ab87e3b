package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	// minSnapshotInterval limits the rate of snapshots, each of which queries the kubelet.
	minSnapshotInterval = 2 * time.Second
	// snapshotStopTimeout is how long a hung /var/log may delay a reload or a shutdown.
	snapshotStopTimeout = 3 * time.Second
)

// shareStatus maintains the file for `perch status NODE`. An agent that stops deletes the file, because nothing would remove
// old output from it afterward, and the next agent may have another setting.
func (n *Node) shareStatus(ctx context.Context, servers *sync.WaitGroup) {
	dir := n.config.State.StatusDir
	changed := make(chan struct{}, 1)
	n.Agent.Subscribe(func(status.Node, bool) { wait.Wake(changed) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		if dir == config.StatusDirNone {
			dir = n.config.DefaultStatusDir() // An agent that was killed may have left its file there.
		} else {
			n.writeSnapshots(ctx, changed)
		}
		if dir != config.StatusDirNone {
			replaceSnapshot(dir, nil) //nolint:errcheck // The file is missing, or the writes have logged the same error.
		}
	}()
	servers.Go(func() {
		<-ctx.Done()
		wait.SleepOrWake(context.WithoutCancel(ctx), snapshotStopTimeout, done)
	})
}

// writeSnapshots runs until the context is canceled. A failure is no warning, because it harms only `perch status NODE`, which
// reports it.
func (n *Node) writeSnapshots(ctx context.Context, changed <-chan struct{}) {
	dir := n.config.State.StatusDir
	// An agent that is tried out by hand and without a cluster leaves /var/log alone.
	isTrial := dir == n.config.DefaultStatusDir() && os.Getenv("NOTIFY_SOCKET") == "" && !n.config.Kubernetes.IsEnabled()
	hasFailed := false
	for ctx.Err() == nil && !isTrial {
		os.Mkdir(dir, 0o700) //nolint:errcheck // The directory exists, or the write fails.
		data, err := n.takeSnapshot(ctx)
		err = cmp.Or(err, replaceSnapshot(dir, data))
		if err != nil && !hasFailed {
			n.options.Log.WithError(err).Warn("failed to write the file for `perch status NODE`; continuing without it")
		}
		hasFailed = err != nil
		wait.Sleep(ctx, minSnapshotInterval)
		wait.SleepOrWake(ctx, status.SnapshotInterval-minSnapshotInterval, changed)
	}
}

func (n *Node) takeSnapshot(ctx context.Context) ([]byte, error) {
	current, statusErr := readStatusWith(ctx, n.config, n.reportLocally, n.Agent.Store.UnsavedLastSync())
	current.AgentRunning = true
	history, historyErr := state.ReadHistory(n.config.State.Dir, current.Name)
	if err := errors.Join(statusErr, historyErr); err != nil {
		return nil, err
	}
	snapshot := status.Snapshot{Time: time.Now().UTC(), Status: current, History: history}
	return snapshot.Encode(), nil
}

// replaceSnapshot atomically replaces the file in dir. It deletes the file if data is nil or cannot be written. It skips fsync,
// which would add latency to etcd's disk.
//
// Pods may write to /var/log. No path can therefore leave the parent of dir, and no existing file is opened, since it could be a
// link or a FIFO.
func replaceSnapshot(dir string, data []byte) error {
	parent, base := filepath.Split(filepath.Clean(dir))
	root, err := os.OpenRoot(parent)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // A directory has nothing to flush.
	if info, err := root.Lstat(base); err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a link or a file instead of a directory", dir)
	}
	name := filepath.Join(base, status.SnapshotFile)
	tempName := filepath.Join(base, ".status.new")
	root.Remove(tempName) //nolint:errcheck // If the file remains, creating it fails.
	if data == nil {
		return root.Remove(name)
	}
	file, err := root.OpenFile(tempName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		_, err = file.Write(data)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return cmp.Or(err, root.Remove(name), root.Remove(tempName))
	}
	return root.Rename(tempName, name)
}
