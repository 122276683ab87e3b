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
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// backupStopTimeout limits the wait for a canceled backup. A read of a Pod's file on a share that hangs cannot be canceled,
// and must not keep the next agent from starting.
const backupStopTimeout = 10 * time.Second

// NewBackupManager returns the manager of this node's backups, for use beside an agent or without one.
func NewBackupManager(c config.AgentConfiguration, version string, log logrus.FieldLogger) (*backup.Manager, error) {
	members := c.NewEtcd(etcd.Config{Log: log})
	if members == nil {
		return nil, &ConfigError{errors.New("the agent configuration disables access to etcd; remove etcd.mode and health.mode from it")}
	}
	return newBackupManager(c, members, version, log), nil
}

func newBackupManager(c config.AgentConfiguration, members *etcd.Client, version string, log logrus.FieldLogger) *backup.Manager {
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
		EtcdImage:   c.Etcd.Image,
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
	}
}

// NewDrillRunner returns a runner that shares nothing with the agent's loop.
func NewDrillRunner(c config.AgentConfiguration, node *health.Node, log logrus.FieldLogger) *drill.Runner {
	n := &Node{config: c, options: Options{Log: log}}
	runner := n.newPodRunner(manifestdir.New(c.Kubelet.StaticPodPath), localKubelet{Node: node, TemporaryPods: node.TemporaryPods})
	return &drill.Runner{Runner: runner, HasStarted: node.TemporaryPods.HasStarted, CheckCanStart: node.TemporaryPods.CheckCanStart}
}

// etcdData looks after etcd's database and its backups. It implements agent.DataSource.
type etcdData struct {
	backups *backup.Scheduler
	monitor *monitor.Monitor
}

func (n *Node) newEtcdData(members *etcd.Client) (*etcdData, error) {
	c := n.config
	schedule, err := c.BackupSchedule()
	if err != nil {
		return nil, &ConfigError{err}
	}
	manager := newBackupManager(c, members, n.options.Version, n.options.Log)
	manager.IsAgentRunning = func() bool { return true }
	return &etcdData{
		backups: &backup.Scheduler{Manager: manager, Schedule: schedule, SkipsDrills: !*c.Health.Rehearse},
		monitor: &monitor.Monitor{Etcd: members, StateDir: c.State.Dir, ManifestDir: c.Kubelet.StaticPodPath, Files: manager.Volumes, Defragments: c.Etcd.Defragment},
	}, nil
}

func (d *etcdData) ReadDataStatus() agent.DataStatus {
	record := d.backups.Record()
	return agent.DataStatus{
		Backups:         record,
		Etcd:            d.monitor.Observation(),
		Warnings:        slices.Concat(state.NewWarnings(state.WarningEtcd, d.monitor.Advise()...), state.NewWarnings(state.WarningBackup, d.backups.Advise(record)...)),
		BackupDue:       d.backups.NextDue(record),
		PodToDefragment: d.monitor.PodToDefragment(),
	}
}

func (d *etcdData) RecordDefragmentation() error { return d.monitor.RecordRestart() }

// setBackupCopies gives the running agent the recipients and destinations of c. It never blocks. While a backup is being taken,
// it changes nothing and returns false.
func (n *Node) setBackupCopies(c backup.Config) (applied bool) {
	return n.data == nil || n.data.backups.SetCopies(c)
}

// probeDestinations tries the destinations of c that come from Git, unless this node takes no backups. It takes at most half a
// minute. Its error may be published, and backup.IsRefusal tells whether another attempt is pointless.
func (n *Node) probeDestinations(ctx context.Context, c backup.Config) error {
	if n.data == nil {
		return nil
	}
	return n.data.backups.Manager.Probe(ctx, c)
}

// MaintainEtcd observes etcd's database, and runs the schedule of its backups, until the context is canceled. Only the daemon
// does that.
func (n *Node) MaintainEtcd(ctx context.Context, onObservation func(*state.EtcdObservation)) {
	if n.data == nil {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.data.backups.Run(ctx)
	}()
	n.data.monitor.Run(ctx, onObservation)
	select {
	case <-done:
	case <-time.After(backupStopTimeout):
		n.options.Log.Warn("a backup does not stop; check whether a file system hangs")
	}
}
