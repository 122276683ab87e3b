//go:build e2efleet

package multinode

import (
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestREADME_CostsOfItsPath measures what clients see during the README's first push, and during later commits with only its
// settings. The cluster starts with kubeadm's flags and probes, behind the example's haproxy.
func TestREADME_CostsOfItsPath(t *testing.T) {
	ctx := limit(t, 35*time.Minute)
	a := newAdoptionWith(ctx, t, cluster.Options{KubeadmProbes: true, HAProxy: readExampleBalancer(t)})
	blocks := readAdoptionCommands(t)
	a.runOnLaptop(ctx, ".", blocks[0])
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, blocks[1], "No Pod was restarted.")
	}
	a.awaitCommit(ctx, a.readHead(), 2*time.Minute)

	edit := func(script, files string) string {
		return "sed -i '" + script + "' " + files + " && git commit -qam Change && git push -q && perch fleet wait"
	}
	for _, commit := range []struct{ name, commands string }{
		{"the first push", blocks[2]},
		{"a flag of the API server", edit(`s/^    - kube-apiserver$/&\n    - --min-request-timeout=1799/`, "base/kube-apiserver.yaml")},
		{"a patch upgrade", edit("s/:"+node.FormerKubernetes+"/:"+node.KubernetesVersion+"/", "base/kube-*.yaml")},
		{"a flag of etcd", edit(`s/^    - etcd$/&\n    - --log-level=warn/`, "base/etcd.yaml")},
	} {
		a.run(commit.name, func(*testing.T) {
			a.observeClients(ctx, func() { a.runOnLaptop(ctx, "fleet", commit.commands) })
		})
	}
}
