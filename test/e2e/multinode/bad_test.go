//go:build e2efleet

package multinode

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// badCommit pushes an API server that does not start. The first node takes it back, the other two never try it, and with the fix all go on.
func (w *world) badCommit(t *testing.T) {
	o := w.Observe()
	uids := w.uids(limit(t, time.Minute))
	w.git.AddFlag("kube-apiserver", node.CrashingAPIServerFlag)
	bad := w.git.Push("an API server with a bad flag")
	var first *cluster.Member
	w.await(5*time.Minute, "one node has taken it back", func() bool {
		for _, m := range w.Nodes {
			if r, err := m.Remembers(); err == nil && len(r.Rejected) > 0 && r.InFlight == nil {
				if r.Rejected[0].Rehearsed {
					t.Fatalf("%s refused the commit instead of rolling it back: %s", m.Name, r.Rejected[0].Reason)
				}
				first = m
				return true
			}
		}
		return false
	})
	w.await(time.Minute, "its Node says so", func() bool { return w.label(first.Name, "perch/condemned") == bad })
	w.await(time.Minute, "nobody holds the slot", func() bool { return w.holder() == "" })
	time.Sleep(20 * time.Second) // in which the others ask for a slot several times
	for _, m := range w.Nodes {
		r, err := m.Remembers()
		if err != nil {
			t.Fatal(err)
		}
		if m != first && (r.InFlight != nil || len(r.Rejected) > 0 || !m.Runs(w.commit)) {
			t.Errorf("%s has tried it: %+v", m.Name, r)
		}
	}
	for i, m := range w.Nodes {
		if m != first && !strings.Contains(w.uids(limit(t, time.Minute)), strings.Split(uids, "\n")[4*i+1]) {
			t.Errorf("the API server of %s is another one than before", m.Name)
		}
	}
	log := w.agentLog(other(w, first))
	if !strings.Contains(log, "was rolled back on node "+first.Name) || !strings.Contains(log, "perch retry --fleet") {
		t.Errorf("another node does not say why it waits:\n%s", log)
	}
	w.git.Edit("kube-apiserver", "    - "+node.CrashingAPIServerFlag+"\n", "")
	w.commit = w.git.Push("without that flag")
	w.awaitAll(w.commit, 3*time.Minute)
	o.Stop(t)
	w.oneByOne(o)
}

func other(w *world, than *cluster.Member) *cluster.Member {
	for _, m := range w.Nodes {
		if m != than {
			return m
		}
	}
	return nil
}

// label is one of a Node; empty if the API does not answer.
func (w *world) label(name, key string) string {
	var n corev1.Node
	if w.Do(limit(w.t, 10*time.Second), http.MethodGet, "/api/v1/nodes/"+name, nil, &n) != nil {
		return ""
	}
	return n.Labels[key]
}

const slot = "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases/control-plane-0"

// holder is who holds the slot; empty if nobody does, and "?" if the API does not answer.
func (w *world) holder() string {
	var lease struct {
		Spec struct{ HolderIdentity string }
	}
	if err := w.Do(limit(w.t, 5*time.Second), http.MethodGet, slot, nil, &lease); err != nil {
		if strings.Contains(err.Error(), "404") {
			return ""
		}
		return "?"
	}
	return lease.Spec.HolderIdentity
}

// agentLog is what an agent has said, its messages alone.
func (w *world) agentLog(m *cluster.Member) string {
	var messages strings.Builder
	for line := range strings.Lines(w.rawLog(m)) {
		var entry struct{ Msg, Error string }
		if json.Unmarshal([]byte(line), &entry) == nil {
			messages.WriteString(entry.Msg + " " + entry.Error + "\n")
		}
	}
	return messages.String()
}
