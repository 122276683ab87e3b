package etcdcmd

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/restore"
	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// machineLoader connects a restore to this node's kubelet, container runtime and etcd.
type machineLoader struct {
	configPath string
	log        logrus.FieldLogger
	// node is the connection that the last call of load has opened, or nil.
	node *health.Node
}

func (l *machineLoader) load() (restore.Machine, error) {
	l.close()
	c, configErr := config.Load(l.configPath)
	if configErr != nil && !config.LacksOnlyTheKubelet(configErr) {
		return restore.Machine{}, &assembly.ConfigError{Err: configErr}
	}
	backups, err := assembly.NewBackupManager(c, cli.Version, l.log)
	if err != nil {
		return restore.Machine{}, err
	}
	backups.Space = headroom.Disk{HasNoReserve: true}
	machine := restore.Machine{
		Config:         c,
		Backups:        backups,
		Etcd:           backups.Etcd,
		RestartKubelet: func(ctx context.Context) error { return kubelet.Restart(ctx, c.Kubelet.Restart) },
	}
	if configErr != nil {
		machine.KubeletErr = &assembly.ConfigError{Err: configErr}
		return machine, nil //nolint:nilerr // A restore can set up the kubelet of a new machine.
	}
	if l.node, err = health.New(assembly.HealthConfig(c)); err != nil {
		return restore.Machine{}, err
	}
	machine.Node = l.node
	machine.Drills = assembly.NewDrillRunner(c, l.node, l.log)
	return machine, nil
}

func (l *machineLoader) close() {
	if l.node != nil {
		_ = l.node.Close() // It closes only connections.
		l.node = nil
	}
}
