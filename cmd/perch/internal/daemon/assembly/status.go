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
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// ReadStatus combines the stored state with the current health and certificates of the node's Pods.
func ReadStatus(ctx context.Context, c config.AgentConfiguration, report status.Reporter) (status.Node, error) {
	return readStatusWith(ctx, c, report, nil)
}

// readStatusWith prefers the record that a running agent has failed to save, unless that is nil.
func readStatusWith(ctx context.Context, c config.AgentConfiguration, report status.Reporter, unsaved *state.LastSync) (status.Node, error) {
	now, err := status.ReadWith(c.State.Dir, c.HoldFile, unsaved)
	now.SetName(c.Node.Name)
	if err == nil {
		pods := now.ObservePods(ctx, c.Kubelet.StaticPodPath, report)
		now.AddMissingManifests(manifestset.FindMissing(listExpectedManifests(c, now), pods))
		now.Certificates = listCertificates(c, pods)
		_, memberErr := etcd.SelectMember(pods)
		now.HasExternalEtcd = errors.Is(memberErr, etcd.ErrExternal)
	}
	return now, err
}

// listExpectedManifests returns the manifests that perch owns, unless a change removes them. It returns none if the Pods were not
// observed, or if the state cannot be read, which a sync reports.
func listExpectedManifests(c config.AgentConfiguration, now status.Node) render.Manifests {
	if now.Live == nil || now.Confirmed == nil {
		return nil
	}
	store, err := state.OpenReadOnly(c.State.Dir)
	if err != nil {
		return nil
	}
	confirmed, _ := store.Load(now.Confirmed.Digest)
	owned := manifestset.SelectFiles(confirmed.Manifests, store.Ownership().Files)
	if now.InProgress == nil {
		return owned
	}
	next, _ := store.Load(now.InProgress.To.Digest)
	remaining := manifestset.WithoutFilesOf(next.Manifests, manifestset.StandIns(next.Manifests))
	return manifestset.SelectFiles(owned, manifestset.Files(remaining))
}

// NewControlNode returns the handle through which the current operator holds, releases or rolls back this node.
func NewControlNode(c config.AgentConfiguration) control.Node {
	return control.Node{Dir: c.State.Dir, HoldFile: c.HoldFile, Operator: control.CurrentUser()}
}

// NewSyncResult returns the result of the last sync, including the revision that is confirmed after it.
func NewSyncResult(now status.Node) api.Result {
	last := now.LastSync
	result := api.Result{Outcome: last.Outcome, Error: last.Error, Newest: now.Newest, Health: now.Health, Fallback: last.Fallback}
	if now.Wait != nil {
		result.WaitingFor = now.Wait.Check
	}
	if now.Confirmed != nil {
		result.Commit, result.Digest = now.Confirmed.Commit, now.Confirmed.Digest
	}
	return result
}

const (
	// minSnapshotInterval limits the rate of snapshots, each of which queries the kubelet.
	minSnapshotInterval = 2 * time.Second
	// snapshotStopTimeout is how long a hung /var/log may delay a reload or a shutdown.
	snapshotStopTimeout = 3 * time.Second
)

// shareStatus maintains the file for `perch status NODE`. An agent that stops deletes the file, because nothing would remove
// old output from it afterward, and the next agent may have another setting or be an older release.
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
