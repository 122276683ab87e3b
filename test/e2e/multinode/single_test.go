//go:build e2efleet

package multinode

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

var initialClusterPattern = regexp.MustCompile(`(--initial-cluster=[^,\n]*).*`)

// newSingleNode adopts a control plane of one node without a load balancer. Unlike the nodes of the other single-node tests, it has
// kubeadm's paths and a network of its own.
func newSingleNode(ctx context.Context, t *testing.T) (*keyCluster, *cluster.Member) {
	t.Helper()
	options := cluster.Options{EditManifest: func(_ *cluster.Member, _, manifest string) string {
		return initialClusterPattern.ReplaceAllString(manifest, "$1")
	}}
	a := newUnpreparedAdoption(t, options)
	for _, other := range a.Nodes[1:] {
		other.StopKubelet()
	}
	m := a.Nodes[0]
	a.prepareNode(ctx, m)
	a.runOnNode(ctx, m, "sed -i --follow-symlinks 's|server: .*|server: https://"+m.IP+":6443|' /etc/kubernetes/*.conf")
	if err := m.RestartKubelet(ctx); err != nil {
		t.Fatal(err)
	}
	if err := m.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
	a.await(time.Minute, "admin.conf is authorized", func() bool { return a.Apply(ctx, []byte(kubeadmBindings)) == nil })
	if err := a.MarkControlPlanesOf(ctx, m); err != nil {
		t.Fatal(err)
	}
	return adoptWithKey(ctx, t, a, a.Nodes[:1]), m
}

func TestSingleNode_ChangesItsAddress(t *testing.T) {
	ctx := limit(t, 10*time.Minute)
	c, m := newSingleNode(ctx, t)
	oldAddress, newAddress := m.IP, c.Switch.Address(21)
	addresses := strings.NewReplacer("192.0.2.11", oldAddress, `192\.0\.2\.11`, regexp.QuoteMeta(oldAddress), "192.0.2.21", newAddress)
	steps := manual.Blocks(t, "docs/special-cases.md", "Move the only control-plane node", "sh")
	if len(steps) != 3 {
		t.Fatalf("the manual has %d blocks of commands, want 3", len(steps))
	}

	c.runOnNode(ctx, m, "ip address del "+oldAddress+"/24 dev eth0; ip address add "+newAddress+"/24 dev eth0")
	if err := m.Reboot(ctx); err != nil {
		t.Fatal(err)
	}
	c.runOnNode(ctx, m, "systemctl start perch")
	c.runOnNode(ctx, m, addresses.Replace(steps[0]))
	m.IP = newAddress // This is the kubelet's --node-ip.
	if err := m.RestartKubelet(ctx); err != nil {
		t.Fatal(err)
	}
	c.await(5*time.Minute, "the API server serves at the new address", func() bool {
		time.Sleep(time.Second)
		_, err := c.tryOnNode(ctx, m, "curl -fsS --noproxy '*' --cacert /etc/kubernetes/pki/ca.crt https://"+newAddress+":6443/readyz")
		return err == nil
	})
	c.runInClone(ctx, addresses.Replace(steps[1]))
	c.runOnNode(ctx, m, steps[2], "this node runs revision")
	c.runInClone(ctx, "perch fleet wait --timeout 2m")
	c.runOnNode(ctx, m, "perch check; ! grep -rw "+oldAddress+" /etc/kubernetes/manifests/", ", 0 failed")
}

func TestSingleNode_RestoresABackupWithARetiredKey(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	c, m := newSingleNode(ctx, t)
	c.configureAgent(ctx, m, "{health: {deadline: 90s}, kubelet: {restart: [sh, -c, '"+m.KubeletRestart()+"']}}")
	c.runInClone(ctx, `sed -i 's/^    - kube-apiserver$/&\n    - --shutdown-watch-termination-grace-period=2s/' base/kube-apiserver.yaml
git commit -qam 'Shorten API server shutdown'; kubectl create secret generic old --from-literal=password=hunter2`)
	backup := regexp.MustCompile(`Saved (\S+)`).FindStringSubmatch(c.runOnNode(ctx, m, "perch etcd backup"))[1]
	c.runOnNode(ctx, m, "cp "+backup+" /var/lib/perch/old.tar.zst")
	c.followOutput(ctx, "perch encryption enable")
	wayBack := wayBackPattern.FindStringSubmatch(c.runInClone(ctx, "perch encryption enable --retire identity --dry-run"))
	printed := wayBack[1] + wayBack[2]
	c.followOutput(ctx, "perch encryption enable --retire identity")
	c.runInClone(ctx, "perch fleet wait")

	documented := strings.Join(manual.Blocks(t, "docs/secrets.md", "Encryption at rest", "sh")[1:], "")
	if normalizeOutput(printed) != normalizeOutput(documented) {
		t.Errorf("the command prints\n%s\nbut the manual has\n%s", printed, documented)
	}
	c.runOnNode(ctx, m, "perch hold --reason 'etcd is damaged'") // Like a damaged etcd, this keeps the revert waiting.
	c.runInClone(ctx, "git revert --no-edit HEAD; git push -q")
	restore, rest, _ := strings.Cut(documented, "\n")
	output, err := c.tryOnNode(ctx, m, strings.Replace(restore, "BACKUP", "/var/lib/perch/old.tar.zst --yes", 1))
	if err == nil || strings.Contains(output, "The API server is ready") {
		t.Fatalf("the restore has succeeded without the key:\n%s", output)
	}
	c.Say("%v\n%s", err, output)
	c.runOnNode(ctx, m, rest, "this node runs revision")
	c.runInClone(ctx, "kubectl get secret old")
}
