//go:build e2efleet

package multinode

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// memberIsDown pushes a change of etcd while one member is down. Nobody touches etcd until it is back; then the rollout goes on.
func (w *world) memberIsDown(t *testing.T) {
	ctx := limit(t, 10*time.Minute)
	down := w.Nodes[2]
	if err := down.Down(ctx); err != nil {
		t.Fatal(err)
	}
	w.git.AddFlag("etcd", "--max-txn-ops=129")
	w.commit = w.git.Push("another etcd")
	up := w.Nodes[:2]
	w.await(2*time.Minute, "both that are up wait", func() bool { return w.waits(up[0], down.Name) && w.waits(up[1], down.Name) })
	etcds := w.etcds(ctx, up)
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, m := range up {
			if r, err := m.Remembers(); err == nil && r.InFlight != nil {
				t.Fatalf("%s changes while the etcd of %s is down", m.Name, down.Name)
			}
		}
	}
	if now := w.etcds(ctx, up); now != etcds {
		t.Errorf("the etcds were %s and are %s", etcds, now)
	}
	o := w.Observe()
	if err := down.Up(ctx); err != nil {
		t.Fatal(err)
	}
	w.awaitAll(w.commit, 8*time.Minute)
	o.Stop(t)
	w.neverTwo(o, cluster.InFlight) // the last Pods of the node that boots may start while the first one changes: its Node is ready, and its etcd is back
	for _, m := range w.Nodes {
		if kept, _ := filepath.Glob(filepath.Join(m.Agent().State, "etcd", "*.db")); len(kept) == 0 {
			t.Errorf("%s has no snapshot from before its etcd was changed", m.Name)
		}
	}
}

// waits reports whether a node's agent says that it waits because of another one, in words that name it or the slot.
func (w *world) waits(m *cluster.Member, for_ string) bool {
	log := w.agentLog(m)
	return strings.Contains(log, "is waiting because it changes Pod kube-system/etcd") && strings.Contains(log, for_) || strings.Contains(log, "node "+for_+" is not ready")
}

// etcds are the UIDs of the etcd Pods of some nodes.
func (w *world) etcds(ctx context.Context, members []*cluster.Member) string {
	w.t.Helper()
	var all []string
	for _, m := range members {
		pods, err := m.ControlPlane(ctx)
		if err != nil {
			w.t.Fatal(err)
		}
		all = append(all, string(pods["etcd"].UID))
	}
	return strings.Join(all, " ")
}

// noAPI takes all API servers down. Nothing new is begun then. One node is degraded by an operator who goes ahead alone with what cannot help; the cure, which
// needs no slot, brings it and then the others back.
func (w *world) noAPI(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	for _, m := range w.Nodes {
		w.loseCertificate(ctx, m)
	}
	w.await(3*time.Minute, "no API server answers", func() bool { return len(w.Balancer.Ready()) == 0 })
	before := w.commit
	w.git.AddFlag("kube-apiserver", "--event-ttl=2h")
	w.git.Push("an API server with another flag, while none can start")
	w.await(3*time.Minute, "all wait for the cluster", func() bool {
		for _, m := range w.Nodes {
			if !strings.Contains(w.agentLog(m), "failed to request a rollout slot from the cluster") {
				return false
			}
		}
		return true
	})
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, m := range w.Nodes {
			if !m.Runs(before) {
				t.Fatalf("%s has begun something without a slot", m.Name)
			}
		}
	}
	unhealthy := w.Nodes[0]
	if err := w.command(ctx, unhealthy, "sync", "--alone"); err != nil {
		t.Fatal(err)
	}
	w.await(6*time.Minute, unhealthy.Name+" is degraded", func() bool { return strings.Contains(w.rawLog(unhealthy), `"outcome":"Degraded"`) })
	for _, m := range w.Nodes[1:] {
		if !m.Runs(before) {
			t.Errorf("%s has begun something without a slot", m.Name)
		}
	}
	w.git.Edit("kube-apiserver", "pki/apiserver-etcd-client.crt", "pki/apiserver-etcd-client-new.crt")
	w.commit = w.git.Push("the certificate's new name")
	w.await(6*time.Minute, unhealthy.Name+" is cured", func() bool { return unhealthy.Runs(w.commit) })
	w.awaitAll(w.commit, 10*time.Minute)
	if err := w.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
}

// loseCertificate moves the API server's client certificate for etcd away, leaves an empty file in its place, and kills the
// API server, which then cannot start. A rehearsal is then inconclusive, because the current Pod is unhealthy too.
func (w *world) loseCertificate(ctx context.Context, m *cluster.Member) {
	w.t.Helper()
	certificate := filepath.Join(m.PKI, "apiserver-etcd-client.crt")
	if err := os.Rename(certificate, filepath.Join(m.PKI, "apiserver-etcd-client-new.crt")); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(certificate, nil, 0o600); err != nil {
		w.t.Fatal(err)
	}
	containers, err := m.Containers(ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, container := range containers {
		if container.Metadata.Name == "kube-apiserver" && container.State == 1 { // running
			if err := m.KillContainer(ctx, container.Id); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

// command runs a perch command on a node, and returns when it has ended.
func (w *world) command(ctx context.Context, m *cluster.Member, verb ...string) error {
	program, err := m.Run(m.Agent().Log+".commands", m.Agent().Command(verb...)...)
	if err != nil {
		return err
	}
	select {
	case <-program.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	if code := program.ExitCode(); code != 0 {
		said, _ := os.ReadFile(m.Agent().Log + ".commands")
		w.t.Errorf("perch %v: exit code %d\n%s", verb, code, said)
	}
	return nil
}
