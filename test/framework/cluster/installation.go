package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/node"
)

// Installation is a cluster whose machines kubeadm has set up. The embedded Cluster has the load balancer and the administrator's
// client, but no Nodes.
type Installation struct {
	*Cluster
	EtcdHosts, ControlPlanes, Workers []*node.Host

	topology ExternalOptions
}

func newInstallation(t testing.TB, o ExternalOptions) *Installation {
	e := &Installation{Cluster: &Cluster{t: t, logs: t.TempDir(), began: time.Now(), cancel: func() {}}, topology: o}
	t.Cleanup(func() {
		if err := errors.Join(ForEach(e.Hosts(), (*node.Host).Stop), e.stop()); err != nil {
			t.Errorf("stop the cluster: %v", err)
		}
	})
	return e
}

func (e *Installation) runSteps(ctx context.Context, steps ...func(context.Context) error) {
	e.t.Helper()
	for _, step := range steps {
		if err := step(ctx); err != nil {
			e.t.Fatalf("start a cluster: %v\n%s", err, e.ReadLogs(ctx, "kubelet"))
		}
	}
}

// Hosts returns all machines.
func (e *Installation) Hosts() []*node.Host {
	return slices.Concat(e.EtcdHosts, e.ControlPlanes, e.Workers)
}

// ForEach calls a function for several hosts at once.
func ForEach(hosts []*node.Host, do func(*node.Host) error) error {
	errs := make([]error, len(hosts))
	var group sync.WaitGroup
	for i, h := range hosts {
		group.Go(func() {
			if err := do(h); err != nil {
				errs[i] = fmt.Errorf("%s: %w", h.Name, err)
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

// ReadLogs returns the last lines that a service has logged on each host.
func (e *Installation) ReadLogs(ctx context.Context, service string) string {
	var logs strings.Builder
	for _, h := range e.Hosts() {
		lines, _ := h.Shell(context.WithoutCancel(ctx), "tail -n 25 /var/log/"+service+".log") // The output has the error.
		fmt.Fprintf(&logs, "%s on %s:\n%s\n", service, h.Name, lines)
	}
	return logs.String()
}

// StartTraffic starts the clients. The returned function stops them, prints their failures, and fails the test if a write is lost.
func (e *Installation) StartTraffic(ctx context.Context) (stop func() *Traffic) {
	e.t.Helper()
	clients, err := newTraffic(e.Cluster)
	if err != nil {
		e.t.Fatal(err)
	}
	stopWrites, stopReads := wait.Go(ctx, clients.write), wait.Go(ctx, clients.read)
	return func() *Traffic {
		stopWrites()
		stopReads()
		if err := clients.verify(ctx); err != nil || len(clients.Lost()) > 0 {
			e.t.Errorf("acknowledged writes are lost: %v, %v", clients.Lost(), err)
		}
		e.Say("%s", clients)
		return clients
	}
}
