package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Shape holds the number of machines in each role. Without etcd hosts, the control-plane nodes run etcd.
type Shape struct {
	ControlPlanes, Workers int
	// HasEtcdHosts adds three hosts with standalone kubelets.
	HasEtcdHosts bool
}

// StartInUse runs an Installation whose endpoint is the virtual address of the load balancer example. It has a Pod network,
// kube-proxy, CoreDNS, a Deployment and a fail-closed webhook. perch is installed, but not set up.
func StartInUse(ctx context.Context, t testing.TB, perch string, shape Shape) *Installation {
	t.Helper()
	e := newInstallation(t, ExternalOptions{Perch: perch})
	e.runSteps(ctx, func(ctx context.Context) error { return e.startHostsInUse(ctx, shape) })
	etcd := describeLocalEtcd()
	if shape.HasEtcdHosts {
		e.runSteps(ctx, e.startEtcd, e.copyEtcdCredentials)
		etcd = e.describeExternalEtcd()
	}
	// ECDSA saves CPU time, because each health check of the load balancer is a new TLS connection.
	settings := "encryptionAlgorithm: ECDSA-P256\ncontrolPlaneEndpoint: " + strings.TrimPrefix(e.URL, "https://") + "\n" + etcd +
		"apiServer: {extraArgs: [{name: shutdown-watch-termination-grace-period, value: 2s}]}\n"
	e.runSteps(ctx, func(ctx context.Context) error { return e.initAndJoin(ctx, "", settings) })
	for range shape.Workers {
		e.runSteps(ctx, e.joinWorker)
	}
	e.runSteps(ctx, e.addPodRoutes, e.removeTaints, e.deployWorkloads)
	e.Say("the cluster is in use")
	return e
}

func (e *Installation) startHostsInUse(ctx context.Context, shape Shape) (err error) {
	if e.Switch, err = node.NewSwitch(ctx); err != nil {
		return err
	}
	e.URL = "https://" + e.VirtualAddress() + ":" + loadBalancerPort
	for i, name := range Names[:shape.ControlPlanes] {
		membership := &node.Membership{Switch: e.Switch, IP: e.address(i), PodSubnet: podSubnet(i)}
		h, err := node.NewHost(ctx, node.Options{Name: name, Member: membership}, e.topology.Perch)
		if err != nil {
			return err
		}
		e.ControlPlanes = append(e.ControlPlanes, h)
		if err := e.writeLoadBalancer(h); err != nil {
			return err
		}
	}
	if !shape.HasEtcdHosts {
		return nil
	}
	return e.startEtcdHosts(ctx)
}

func (e *Installation) writeLoadBalancer(h *node.Host) error {
	const dir = "/etc/kubernetes/load-balancer"
	manifests := map[string][]byte{}
	err := e.installLoadBalancer(h.Path(dir), dir, manifests)
	for file, content := range manifests {
		err = errors.Join(err, os.WriteFile(h.Path("/etc/kubernetes/manifests/"+file), content, 0o600))
	}
	return err
}

func (e *Installation) joinWorker(ctx context.Context) error {
	worker, join, err := e.AddWorker(ctx)
	if err == nil {
		_, err = worker.Shell(ctx, join)
	}
	return err
}

// addPodRoutes gives each Node a route to the Pods of the others.
func (e *Installation) addPodRoutes(ctx context.Context) error {
	nodes := slices.Concat(e.ControlPlanes, e.Workers)
	for _, from := range nodes {
		for i, to := range nodes {
			if from == to {
				continue
			}
			if _, err := from.Shell(ctx, fmt.Sprintf("ip route add %s via %s", podSubnet(i), to.IP)); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeTaints lets the control-plane nodes run workloads.
func (e *Installation) removeTaints(ctx context.Context) error {
	return ForEach(e.ControlPlanes, func(h *node.Host) error {
		patch := map[string]any{"spec": map[string]any{"taints": nil}}
		return until(ctx, func() error { return e.Do(ctx, http.MethodPatch, "/api/v1/nodes/"+h.Name, patch, nil) })
	})
}
