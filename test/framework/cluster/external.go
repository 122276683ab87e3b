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

// ExternalOptions describes a cluster with an external etcd.
type ExternalOptions struct {
	// Perch is the binary to install. It is not set up.
	Perch string
	// IsEtcdAService runs the members as plain processes, as Kubespray does. Otherwise, they are the Pods of standalone kubelets.
	IsEtcdAService bool
	// EncryptsSecrets gives the API servers an encryption configuration in their certificate directory.
	EncryptsSecrets bool
}

// External is a cluster of three etcd hosts and two control-plane nodes, all set up by kubeadm. The embedded Cluster has the load
// balancer and the administrator's client, but no Nodes.
type External struct {
	*Cluster
	EtcdHosts, ControlPlanes []*node.Host

	topology ExternalOptions
}

// StartExternal runs such a cluster for the time of a test, and returns once it serves.
func StartExternal(ctx context.Context, t testing.TB, o ExternalOptions) *External {
	t.Helper()
	e := &External{Cluster: &Cluster{t: t, logs: t.TempDir(), began: time.Now(), cancel: func() {}}, topology: o}
	t.Cleanup(func() {
		if err := errors.Join(ForEach(e.Hosts(), (*node.Host).Stop), e.stop()); err != nil {
			t.Errorf("stop the cluster: %v", err)
		}
	})
	for _, step := range []func(context.Context) error{e.startHosts, e.startEtcd, e.startControlPlane} {
		if err := step(ctx); err != nil {
			t.Fatalf("start a cluster: %v\n%s", err, e.ReadLogs(ctx, "kubelet"))
		}
	}
	e.Say("two API servers use three etcd hosts")
	return e
}

// Hosts returns all five machines.
func (e *External) Hosts() []*node.Host { return slices.Concat(e.EtcdHosts, e.ControlPlanes) }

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
func (e *External) ReadLogs(ctx context.Context, service string) string {
	var logs strings.Builder
	for _, h := range e.Hosts() {
		lines, _ := h.Shell(context.WithoutCancel(ctx), "tail -n 25 /var/log/"+service+".log") // The output has the error.
		fmt.Fprintf(&logs, "%s on %s:\n%s\n", service, h.Name, lines)
	}
	return logs.String()
}

func (e *External) startHosts(ctx context.Context) (err error) {
	if e.Switch, err = node.NewSwitch(ctx); err != nil {
		return err
	}
	add := func(hosts *[]*node.Host, name string, address int, kubelet string) error {
		o := node.Options{Name: name, Kubelet: kubelet, Member: &node.Membership{Switch: e.Switch, IP: e.Switch.Address(address)}}
		h, err := node.NewHost(ctx, o, e.topology.Perch)
		if err == nil {
			*hosts = append(*hosts, h)
		}
		return err
	}
	err = errors.Join(
		add(&e.ControlPlanes, "cp-1", 11, node.NewestKubelet),
		add(&e.ControlPlanes, "cp-2", 12, node.NewestKubelet),
		add(&e.EtcdHosts, "etcd-1", 21, node.NewestKubelet),
		add(&e.EtcdHosts, "etcd-2", 22, node.NewestKubelet),
		add(&e.EtcdHosts, "etcd-3", 23, node.OldKubelet), // Without the Pods API, perch has to ask the container runtime.
	)
	if err != nil {
		return err
	}
	endpoint := e.Switch.IP + ":6443"
	e.URL = "https://" + endpoint
	e.Balancer, err = startBalancer(endpoint, []string{e.ControlPlanes[0].IP + ":6443", e.ControlPlanes[1].IP + ":6443"})
	return err
}

// StartTraffic starts the clients. The returned function stops them, prints their failures, and fails the test if a write is lost.
func (e *External) StartTraffic(ctx context.Context) (stop func() *Traffic) {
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
