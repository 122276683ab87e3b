package assembly

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// backupStopTimeout limits the wait for a canceled backup. A write to a share that hangs cannot be canceled, and must not
// keep the next agent from starting.
const backupStopTimeout = 10 * time.Second

// NewBackupManager returns the manager of this node's backups, for use beside an agent or without one.
func NewBackupManager(c config.AgentConfiguration, version string, log logrus.FieldLogger) (*backup.Manager, error) {
	members := c.NewEtcd(etcd.Config{Log: log})
	if members == nil {
		return nil, &ConfigError{errors.New("the agent configuration disables access to etcd; remove etcd.mode and health.mode from it")}
	}
	machineID, _ := os.ReadFile("/etc/machine-id") // Without one, the state directory identifies the machine.
	return &backup.Manager{
		MachineID:   strings.TrimSpace(string(machineID)),
		Config:      c.Backup,
		Node:        c.Node.Name,
		Version:     version,
		StateDir:    c.State.Dir,
		ManifestDir: c.Kubelet.StaticPodPath,
		Host:        c.BackupHost(),
		Volumes:     volumes.New(c.State.Volumes),
		Etcd:        members,
		Etcdutl:     c.Etcd.Etcdutl,
		Space:       c.BackupSpace(),
		NewDrillRunner: func() (*drill.Runner, func() error, error) {
			node, err := health.New(HealthConfig(c))
			if err != nil {
				return nil, nil, err
			}
			return NewDrillRunner(c, node, log), node.Close, nil
		},
		IsAgentRunning: func() bool {
			conn, err := net.DialTimeout("unix", c.Socket, time.Second)
			return err == nil && conn.Close() == nil
		},
		Log: log,
	}, nil
}

// NewDrillRunner returns a runner that shares nothing with the agent's loop.
func NewDrillRunner(c config.AgentConfiguration, node *health.Node, log logrus.FieldLogger) *drill.Runner {
	n := &Node{config: c, options: Options{Log: log}}
	runner := n.newPodRunner(manifestdir.New(c.Kubelet.StaticPodPath), localKubelet{Node: node})
	return &drill.Runner{Runner: runner, HasStarted: node.HasStarted, CheckCanStart: node.CheckCanStart}
}

// wireBackups makes the agent report on etcd's data and its backups. Only the daemon runs their schedule.
func (n *Node) wireBackups(r *rollout.Rollout) error {
	c := n.config
	if hasRealKubelet := n.Report != nil; !hasRealKubelet || c.Etcd.Mode == config.HealthNone {
		return nil
	}
	manager, err := NewBackupManager(c, n.options.Version, n.options.Log)
	if err != nil {
		return err
	}
	manager.IsAgentRunning = func() bool { return true }
	schedule, err := c.BackupSchedule()
	if err != nil {
		return &ConfigError{err}
	}
	n.backups = &backup.Scheduler{Manager: manager, Schedule: schedule, SkipsDrills: !*c.Health.Rehearse}
	r.Rehearser.OnLockBusy = n.backups.InterruptDrill
	r.Etcd.CheckSnapshotSpace = func(ctx context.Context, old render.Manifest) error {
		n.heartbeat()
		return manager.Etcd.CheckSnapshotSpace(ctx, old.Pod, manager.Space)
	}
	n.etcdMonitor = &monitor.Monitor{Etcd: manager.Etcd, StateDir: c.State.Dir, ManifestDir: c.Kubelet.StaticPodPath, Defragments: c.Etcd.Defragment}
	n.Agent.ReadDataStatus = func() agent.DataStatus {
		record := manager.Record()
		return agent.DataStatus{
			Backups: record,
			Etcd:    n.etcdMonitor.Observation(),
			Warnings: slices.Concat(
				state.NewWarnings(state.WarningEtcd, n.etcdMonitor.Advise()...),
				state.NewWarnings(state.WarningBackup, n.backups.Advise(record)...)),
			PodToDefragment:       n.etcdMonitor.PodToDefragment(),
			RecordDefragmentation: n.etcdMonitor.RecordRestart,
		}
	}
	return nil
}

// runBackups runs the schedule of the backups until the context is canceled.
func (n *Node) runBackups(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.backups.Run(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(backupStopTimeout):
		n.options.Log.Warn("a backup does not stop; check whether a destination hangs")
	}
}
