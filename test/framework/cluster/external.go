package cluster

import (
	"context"
	"errors"
	"testing"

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

// StartExternal runs three etcd hosts and two control-plane nodes for the time of a test, and returns once it serves.
func StartExternal(ctx context.Context, t testing.TB, o ExternalOptions) *Installation {
	t.Helper()
	e := newInstallation(t, o)
	e.runSteps(ctx, e.startHosts, e.startEtcd, e.copyEtcdCredentials, e.startControlPlane)
	e.Say("two API servers use three etcd hosts")
	return e
}

func (e *Installation) startHosts(ctx context.Context) (err error) {
	if e.Switch, err = node.NewSwitch(ctx); err != nil {
		return err
	}
	err = errors.Join(
		e.addHost(ctx, &e.ControlPlanes, "cp-1", 11, node.NewestKubelet),
		e.addHost(ctx, &e.ControlPlanes, "cp-2", 12, node.NewestKubelet),
		e.startEtcdHosts(ctx),
	)
	if err != nil {
		return err
	}
	endpoint := e.Switch.IP + ":6443"
	e.URL = "https://" + endpoint
	e.Balancer, err = startBalancer(endpoint, []string{e.ControlPlanes[0].IP + ":6443", e.ControlPlanes[1].IP + ":6443"})
	return err
}

func (e *Installation) startEtcdHosts(ctx context.Context) error {
	return errors.Join(
		e.addHost(ctx, &e.EtcdHosts, "etcd-1", 21, node.NewestKubelet),
		e.addHost(ctx, &e.EtcdHosts, "etcd-2", 22, node.NewestKubelet),
		e.addHost(ctx, &e.EtcdHosts, "etcd-3", 23, node.OldKubelet), // Without the Pods API, perch has to ask the container runtime.
	)
}

func (e *Installation) addHost(ctx context.Context, hosts *[]*node.Host, name string, address int, kubelet string) error {
	o := node.Options{Name: name, Kubelet: kubelet, Member: &node.Membership{Switch: e.Switch, IP: e.Switch.Address(address)}}
	h, err := node.NewHost(ctx, o, e.topology.Perch)
	if err == nil {
		*hosts = append(*hosts, h)
	}
	return err
}
