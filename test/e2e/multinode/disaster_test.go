//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestDisasterRecoveryAsItIsWritten has three nodes go through what docs/disaster.md is for, by the commands that it tells to type.
func TestDisasterRecoveryAsItIsWritten(t *testing.T) {
	d := &disaster{world: newEncryptedWorld(t, false)}
	d.run("a disk has died", d.diskDies)
	d.run("quorum is lost", d.losesQuorum)
	d.run("a node is removed for good", d.removesOne)
}

// diskDies replaces a node whose disk has died. The others serve all the time, and nothing that was written is lost.
func (d *disaster) diskDies(t *testing.T) {
	ctx := limit(t, 12*time.Minute)
	o := d.Observe()
	first, dead := d.Nodes[0], d.Nodes[2]
	d.loses(ctx, dead)
	d.await(time.Minute, "etcd has a leader again", func() bool { return first.EtcdHealthy(ctx) == nil })
	d.do(ctx, dead, manual.Blocks(d.t, "docs/nodes.md", "Remove a node", "sh")[0], first)
	d.do(ctx, dead, manual.Blocks(d.t, "docs/nodes.md", "Remove a node", "sh")[1], first)
	if err := dead.Up(ctx); err != nil {
		t.Fatal(err)
	}
	d.foundsNothing(dead)
	d.adds(ctx, dead, d.Nodes[:]...)
	o.Stop(t)
	d.goesOn(ctx)
}

// foundsNothing starts perch too early, with an etcd that would bootstrap a new cluster.
func (d *disaster) foundsNothing(m *cluster.Member) {
	d.t.Helper()
	d.tellsEtcd(m, "new", m)
	d.git.Push(m.Name + " as if it were the first node")
	if err := m.Agent().Restart(); err != nil {
		d.t.Fatal(err)
	}
	d.await(time.Minute, m.Name+" refuses to found a cluster", func() bool { return strings.Contains(d.agentLog(m), "etcd.allowBootstrap is false") })
	if written, _ := filepath.Glob(filepath.Join(m.ManifestDir, "*.yaml")); len(written) > 0 {
		d.t.Errorf("all the same there are %v", written)
	}
	if err := m.Agent().Stop(); err != nil {
		d.t.Error(err)
	}
}

// losesQuorum loses two of three members. Nothing is begun until the one that is left has been told to go on alone, and in the end there are three again.
func (d *disaster) losesQuorum(t *testing.T) {
	ctx := limit(t, 25*time.Minute)
	left, lost := d.Nodes[0], d.Nodes[1:]
	d.writes(ctx, "last")
	d.createSecret(ctx, "default")
	d.wantRefusal(ctx, left, "still has a quorum", "etcd", "restore", "--from-member", "--yes")
	d.loses(ctx, lost[0])
	d.await(time.Minute, "etcd has a leader again", func() bool { return left.EtcdHealthy(ctx) == nil })
	d.wantRefusal(ctx, left, "which is no quorum", "etcd", "remove-member", lost[1].Name, "--yes")
	if err := lost[1].Down(ctx); err != nil { // This one keeps its disk.
		t.Fatal(err)
	}
	d.waitsForAPI(left)
	d.wantRefusal(ctx, left, "add --confirm-off cp-2,cp-3", "etcd", "restore", "--from-member", "--yes")
	d.do(ctx, nil, manual.Blocks(d.t, "docs/disaster.md", "Quorum is lost", "sh")[0], left)
	d.awaitWell(ctx, left)
	d.has(ctx, "last", true)
	d.wantSecret(ctx, "default")
	d.Say("one node serves what there was")

	d.writes(ctx, "recovered")
	if err := lost[1].Up(ctx); err != nil {
		t.Fatal(err)
	}
	d.await(4*time.Minute, "the member that has returned knows what to do", func() bool {
		return strings.Contains(d.agentLog(lost[1]), "etcd was restored on cp-1 without this node")
	})
	d.has(ctx, "recovered", true)
	d.loses(ctx, lost[1])

	for _, m := range lost {
		d.do(ctx, m, manual.Blocks(d.t, "docs/nodes.md", "Remove a node", "sh")[1], left)
	}
	for i, m := range lost {
		if err := m.Up(ctx); err != nil {
			t.Fatal(err)
		}
		d.adds(ctx, m, d.Nodes[:i+2]...)
	}
	d.goesOn(ctx)
}

// removesOne takes a node that runs out of the cluster and the repository. The others restart nothing.
func (d *disaster) removesOne(t *testing.T) {
	ctx := limit(t, 8*time.Minute)
	first, gone, stay := d.Nodes[0], d.Nodes[2], d.Nodes[:2]
	etcds := d.etcds(ctx, stay)
	if err := gone.Agent().Stop(); err != nil { // systemctl disable --now perch
		t.Fatal(err)
	}
	d.do(ctx, gone, manual.Blocks(d.t, "docs/nodes.md", "Remove a node", "sh")[0], first)
	if err := gone.Down(ctx); err != nil {
		t.Fatal(err)
	}
	d.do(ctx, gone, manual.Blocks(d.t, "docs/nodes.md", "Remove a node", "sh")[1], first)
	if err := os.RemoveAll(filepath.Join(d.git.Dir, gone.Name)); err != nil {
		t.Fatal(err)
	}
	d.git.Repo.Edit("perch.yaml", fmt.Sprintf("- {path: %[1]s, nodeNames: [%[1]s]}\n", gone.Name), "")
	d.git.AddFlag("kube-scheduler", "--kube-api-qps=51", first.Name, stay[1].Name)
	d.commit = d.git.Push("without " + gone.Name)
	d.await(4*time.Minute, "the others go on", func() bool { return first.Runs(d.commit) && stay[1].Runs(d.commit) })
	if now := d.etcds(ctx, stay); now != etcds {
		t.Errorf("the etcds were %s and are %s", etcds, now)
	}
}

// waitsForAPI pushes a change, and sees for a while that a node without an API server does not begin with it.
func (d *disaster) waitsForAPI(m *cluster.Member) {
	d.t.Helper()
	before, said := d.commit, len(d.agentLog(m))
	d.commit = d.change(forward)
	d.await(3*time.Minute, m.Name+" waits for the cluster", func() bool {
		return strings.Contains(d.agentLog(m)[said:], "failed to request a rollout slot from the cluster")
	})
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if !m.Runs(before) {
			d.t.Fatalf("%s has begun something without a quorum", m.Name)
		}
	}
}

// goesOn sees that a push still reaches all nodes, one after the other: that nobody keeps a rollout slot, and all of them say on their Nodes where they stand.
func (d *disaster) goesOn(ctx context.Context) {
	d.t.Helper()
	watched := d.watchTurns()
	d.commit = d.change(forward)
	d.awaitAll(d.commit, 5*time.Minute)
	d.await(time.Minute, "nobody holds a rollout slot", func() bool { return d.holder() == "" })
	if together := watched(); len(together) > 0 {
		d.t.Errorf("two nodes changed at once: %s", together)
	}
	d.awaitWell(ctx, d.Nodes[:]...)
}

func (d *disaster) awaitWell(ctx context.Context, members ...*cluster.Member) {
	d.t.Helper()
	for _, m := range members {
		if err := m.AwaitWell(ctx); err != nil {
			d.t.Fatalf("%s: %v\n%s", m.Name, err, d.logs())
		}
	}
}

const configMaps = "/api/v1/namespaces/default/configmaps"

// writes makes an object, by which it is seen later what is in the data.
func (d *disaster) writes(ctx context.Context, name string) {
	d.t.Helper()
	object := map[string]any{"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]string{"name": name}}
	if err := d.Do(ctx, http.MethodPost, configMaps, object, nil); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disaster) has(ctx context.Context, name string, want bool) {
	d.t.Helper()
	var list struct {
		Items []struct{ Metadata struct{ Name string } }
	}
	var err error
	d.await(time.Minute, "the API says what there is", func() bool { err = d.Do(ctx, http.MethodGet, configMaps, nil, &list); return err == nil })
	var names []string
	for _, item := range list.Items {
		names = append(names, item.Metadata.Name)
	}
	if slices.Contains(names, name) != want {
		d.t.Errorf("there are %v; is %s among them: want %t", names, name, want)
	}
}
