// Package backup takes backups of a node's control plane, copies them to other places, and proves that they restore.
//
// A backup is one file in the format of package archive. It is written to the state directory first, so that etcd never
// streams to a slow target. Every other copy is encrypted, because it holds the cluster's CA keys.
//
// The agent's Scheduler and the commands use the same Manager, and a lock lets one of them work at a time. A copy holds only
// the lock of its destination while it waits for that, so a destination that hangs delays nothing else. Neither the Scheduler
// nor a command touches the node's revisions, so a backup needs no running agent, and never delays a change.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// ErrChanging means that a backup or a drill has made way for a change. Its data and manifests might not have matched.
var ErrChanging = errors.New("the Pods on this node are being replaced")

// Manager takes, copies, lists and verifies the backups of one node.
type Manager struct {
	// Config is the configuration at the start. Scheduler.SetCopies overrides a part of it.
	Config Config
	// Node is the name of this node, and Version that of perch.
	Node, Version string
	// MachineID tells this machine from one that has a copy of its state directory. It may be empty.
	MachineID   string
	StateDir    string
	ManifestDir string
	Host        Host
	Volumes     *volumes.Dir
	Etcd        *etcd.Client
	// Etcdutl is the host path of the program that restores snapshots, or empty.
	Etcdutl string
	// EtcdImage is the image that restores the snapshots of an external etcd, or empty.
	EtcdImage string
	Space     headroom.Disk
	// NewDrillRunner returns the runner for one drill, and the function that releases it.
	NewDrillRunner func() (*drill.Runner, func() error, error)
	// IsAgentRunning reports whether an agent would continue a change that the state shows as in progress.
	IsAgentRunning func() bool
	// OnLockBusy, if not nil, is called before a wait for the backup, the copy or the drill of another process.
	// Calls may be concurrent.
	OnLockBusy func()
	// OnDrillWait, if not nil, receives the reason for which a drill waits.
	OnDrillWait func(reason string)
	Log         logrus.FieldLogger

	// clock replaces the time of new backups in tests, whose names would otherwise need a second each.
	clock func() time.Time

	// updateMutex lets concurrent copies take turns without polling the lock, and without a call of OnLockBusy.
	updateMutex sync.Mutex

	// liveConfig replaces Config unless it is nil.
	liveConfig atomic.Pointer[Config]

	mutex sync.Mutex
	// unsaved is the record if it could not be written.
	unsaved *state.Backups
	// probed lists the fingerprints of the destinations that have passed the last Probe.
	probed []string
}

// Dir returns the directory of the local backups.
func (m *Manager) Dir() string { return filepath.Join(m.StateDir, "backups") }

func (m *Manager) localStore() store.Directory { return store.Directory{Path: m.Dir()} }

// Take writes a backup to the state directory, and prunes the older ones there. If only that fails, it returns the backup
// together with the error.
func (m *Manager) Take(ctx context.Context) (state.StoredBackup, error) {
	o, err := m.begin(ctx)
	if err != nil {
		return state.StoredBackup{}, err
	}
	defer o.end()
	if last := o.record.Local.Last; last != nil && last.Time.Equal(state.Now()) { // A name has the precision of a second.
		wait.Sleep(ctx, time.Second)
	}
	o.loadLedger(ctx)
	started := time.Now()
	description, stored, err := m.write(ctx, o.workDir)
	if err != nil {
		return state.StoredBackup{}, o.recordFailure(ctx, "", err)
	}
	o.record.Local = state.BackupTarget{Last: &stored}
	o.record.Omitted = description.Omitted
	o.record.Excluded = description.Excluded
	m.Log.WithFields(logrus.Fields{"file": stored.Name, "bytes": stored.SizeBytes, "took": time.Since(started).Round(time.Millisecond)}).Info("saved backup")
	if err = o.recordBackup(ctx, description, stored); err == nil {
		var pruned pruneResult
		policy := pruningPolicy{retentions: []Retention{m.config().Retention}}
		pruned, err = m.removeExpired(ctx, m.localStore(), policy, description.Name(), o.ledger, o.record.Proven)
		err = o.recordPruning(m.Dir(), pruned, err)
	}
	if err != nil {
		return stored, o.recordFailure(ctx, "", err)
	}
	return stored, nil
}

// write assembles a backup in workDir, and moves it to its place.
func (m *Manager) write(ctx context.Context, workDir string) (description archive.Description, stored state.StoredBackup, err error) {
	snapshotPath := filepath.Join(workDir, drill.SnapshotFile)
	description, files, err := m.capture(ctx, snapshotPath)
	if err != nil {
		return description, stored, err
	}
	snapshot, err := os.Open(snapshotPath)
	if err != nil {
		return description, stored, err
	}
	defer snapshot.Close() //nolint:errcheck // The file is only read.
	stored = state.StoredBackup{Name: description.Name().String(), Time: description.Time, Revision: description.Etcd.Revision}
	partial := filepath.Join(workDir, stored.Name)
	err = durable.Create(partial, nil, func(file *os.File) (err error) {
		if err = archive.Write(file, description, files, store.NewContextReader(ctx, snapshot)); err == nil {
			stored.SizeBytes, err = file.Seek(0, io.SeekCurrent)
		}
		// The snapshot is removed before the kernel spends etcd's disk on writing it.
		return errors.Join(err, os.Remove(snapshotPath))
	})
	if err == nil {
		err = os.Rename(partial, filepath.Join(m.Dir(), stored.Name))
	}
	if err == nil {
		err = durable.SyncDir(m.Dir())
	}
	return description, stored, err
}

// capture reads the node's files and saves a snapshot. It gives up as soon as a change begins: etcd does not shut down
// while it streams a snapshot.
func (m *Manager) capture(ctx context.Context, snapshotPath string) (archive.Description, []archive.File, error) {
	ctx, stop := m.cancelOnChange(ctx)
	defer stop()
	installed, status, err := m.QueryEtcd(ctx)
	if err == nil {
		err = checkSource(status)
	}
	if err == nil {
		// The snapshot may not shrink when it is compressed.
		size := status.Source().SizeBytes
		err = m.Space.Check(m.Dir(), etcd.EstimateSnapshotBytes(size)+size)
	}
	if err != nil {
		return archive.Description{}, nil, preferCause(ctx, err)
	}
	standIns, standInErr := m.listInactiveStandIns(installed)
	manifests := slices.Concat(installed, standIns)
	files := m.collectFiles(ctx, manifests)
	if standInErr != nil {
		files.omit("any stand-ins", standInErr)
	}
	description := m.describe(manifests, status, files)
	saved, err := status.SaveTemporarySnapshot(ctx, snapshotPath)
	if err != nil {
		return description, nil, preferCause(ctx, err)
	}
	description.Etcd.Hash = saved.Hash
	description.Etcd.SizeBytes = saved.SizeBytes
	// A separate request for the revision would race with writes.
	info, err := etcd.InspectSnapshot(snapshotPath)
	description.Etcd.Revision = info.Revision
	if err == nil && m.isChanging() {
		err = ErrChanging
	}
	return description, files.list, preferCause(ctx, err)
}

// checkSource returns an error unless the queried member has the cluster's data. Any member serves a snapshot, even one that
// has long been cut off.
func checkSource(status etcd.ClusterStatus) error {
	if !status.HasQuorum {
		return errors.New("the etcd member cannot reach a quorum, so its data may be outdated; see `perch etcd status`")
	}
	for _, alarm := range status.Alarms {
		if alarm != etcd.AlarmNoSpace {
			return fmt.Errorf("etcd has the alarm %s, so its data may be damaged; see `perch etcd status`", alarm)
		}
	}
	return nil
}

// describe returns the description of a backup, except for the facts that only the snapshot has.
func (m *Manager) describe(installed render.Manifests, status etcd.ClusterStatus, files *fileSet) archive.Description {
	image := m.EtcdImage
	if member, err := etcd.SelectMember(installed); err == nil {
		component, _ := controlplane.Find(member.Pod, controlplane.Etcd)
		image = component.Container.Image
	}
	description := archive.Description{
		Time:             state.Now(),
		Node:             m.Node,
		Cluster:          m.identifyCluster(installed, status.ID),
		PerchVersion:     m.Version,
		ManifestDir:      m.ManifestDir,
		EncryptionConfig: findHostFile(installed, controlplane.APIServer, controlplane.EncryptionConfigFlag),
		Etcd:             archive.Etcd{Version: status.Source().Version, Image: image, ClusterID: status.ID},
		DropInDir:        m.Host.DropInDir,
		KubeletFiles:     files.kubeletFiles,
		SELinux:          files.labels,
		Directories:      files.directories,
		Omitted:          files.omitted,
		Excluded:         files.excluded,
	}
	if m.clock != nil {
		description.Time = m.clock()
	}
	if stored, err := state.Read(m.StateDir); err == nil && stored.Confirmed != nil {
		description.Commit = stored.Confirmed.Commit
	}
	if kubernetes := guard.DescribeKubernetes(installed); kubernetes != nil {
		description.KubernetesVersion = kubernetes.Version
	}
	for _, other := range status.Members {
		description.Etcd.Members = append(description.Etcd.Members,
			archive.Member{Name: other.Name, PeerURLs: other.PeerURLs, ClientURLs: other.ClientURLs, IsLearner: other.IsLearner})
	}
	return description
}

// FindMember returns the manifests in the manifest directory, and among them that of the node's etcd member.
func (m *Manager) FindMember() (installed render.Manifests, member render.Manifest, err error) {
	scan, err := manifestdir.New(m.ManifestDir).Scan()
	if err != nil {
		return nil, member, err
	}
	installed = scan.Pods()
	member, err = etcd.SelectMember(installed)
	return installed, member, err
}

// QueryEtcd returns the manifests in the manifest directory, and the status of the etcd to back up, which may be external.
func (m *Manager) QueryEtcd(ctx context.Context) (installed render.Manifests, status etcd.ClusterStatus, err error) {
	installed, _, err = m.FindMember()
	if err == nil || errors.Is(err, etcd.ErrExternal) {
		status, err = m.Etcd.NodeStatus(ctx, installed, m.Volumes)
	}
	return installed, status, err
}

// listInactiveStandIns returns the stand-ins of the confirmed revision that are not in the manifest directory.
func (m *Manager) listInactiveStandIns(installed render.Manifests) (render.Manifests, error) {
	stored, err := state.OpenReadOnly(m.StateDir)
	if err != nil || stored.State().Confirmed == nil {
		return nil, err
	}
	revision, err := stored.Load(stored.State().Confirmed.Digest)
	return slices.DeleteFunc(revision.Manifests, func(manifest render.Manifest) bool {
		return !standin.IsStandIn(manifest.Pod) || installed.Of(manifest.File) != nil
	}), err
}
