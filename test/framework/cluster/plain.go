package cluster

import (
	"context"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// StartPlain runs a cluster without a controlPlaneEndpoint, whose URL is that of its only API server. A worker runs the workloads
// of StartInUse. ControlPlanes has three machines, of which the last two have not joined. perch is installed, but not set up.
func StartPlain(ctx context.Context, t testing.TB, perch string) *Installation {
	t.Helper()
	e := newInstallation(t, ExternalOptions{Perch: perch})
	initCluster := func(ctx context.Context) error {
		// ECDSA saves CPU time, because each health check of a load balancer is a new TLS connection.
		return e.initFirstNode(ctx, "", "encryptionAlgorithm: ECDSA-P256\n"+describeLocalEtcd())
	}
	e.runSteps(ctx, e.startPlainHosts, initCluster, e.joinWorker, e.addPodRoutes, e.deployWorkloads)
	e.Say("the cluster is in use")
	return e
}

func (e *Installation) startPlainHosts(ctx context.Context) (err error) {
	if e.Switch, err = node.NewSwitch(ctx); err != nil {
		return err
	}
	e.URL = "https://" + e.address(0) + ":6443"
	for i, name := range Names {
		membership := &node.Membership{Switch: e.Switch, IP: e.address(i), PodSubnet: podSubnet(i)}
		h, err := node.NewHost(ctx, node.Options{Name: name, Member: membership}, e.topology.Perch)
		if err != nil {
			return err
		}
		e.ControlPlanes = append(e.ControlPlanes, h)
	}
	return nil
}
