//go:build scale

package scale

import (
	"crypto/x509/pkix"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// deaths are the nodes that died: with a slot, and without.
type deaths struct{ holding, others, deleted []string }

func (d deaths) all() []string { return slices.Concat(d.holding, d.others) }

// withDeaths has one node in twenty die during a rollout: each second one of them while it holds the slot, which it keeps until an operator comes.
func (s *site) withDeaths(t *testing.T, commit string) deaths {
	t.Helper()
	var d deaths
	var lifecycle sync.WaitGroup
	alive := map[string]bool{}
	size := len(s.nodes) / *groups
	if size*(*percent)/100 < 2 {
		t.Fatalf("a group of %d nodes has a single slot, and a dead node counts against maxUnavailable; raise -nodes or -percent", size)
	}
	random := rand.New(rand.NewPCG(1, 2))
	doomed := map[*node]bool{} // true: while it holds the slot
	for g := range *groups {
		for i, at := range random.Perm(size)[:max(1, size/20)] {
			doomed[s.nodes[g*size+at]] = (i+g)%2 == 0
		}
	}
	for _, n := range s.nodes {
		alive[n.name] = true
	}
	die := func(n *node) {
		n.kill()
		alive[n.name] = false
		lifecycle.Go(func() {
			time.Sleep(20 * time.Second)
			s.setReady(t, n.name, corev1.ConditionUnknown)
		})
	}
	done := make(chan struct{})
	lifecycle.Go(func() { d.deleted = s.tend(t, done) })
	for began, told := time.Now(), time.Now(); ; time.Sleep(50 * time.Millisecond) {
		left := 0
		for _, n := range s.nodes {
			holding, is := doomed[n]
			switch {
			case is && alive[n.name] && holding && n.changing.Load():
				die(n)
				d.holding = append(d.holding, n.name)
			case is && alive[n.name] && !holding && random.IntN(2000) == 0:
				die(n)
				d.others = append(d.others, n.name)
			}
			if alive[n.name] && !n.runs(commit) {
				left++
			}
		}
		if left == 0 {
			break
		}
		if time.Since(told) > 15*time.Second {
			told = time.Now()
			fmt.Fprintln(os.Stderr, told.Format(time.TimeOnly), left, "nodes to go,", len(d.holding)+len(d.others), "died")
		}
		if time.Since(began) > *patient {
			t.Errorf("after %s %d nodes that live do not run commit %.12s", *patient, left, commit)
			break
		}
	}
	close(done)
	lifecycle.Wait()
	t.Logf("%d nodes died with a slot, of which %d were deleted, %d without", len(d.holding), len(d.deleted), len(d.others))
	return d
}

// tend is an operator who looks every few seconds for nodes that are away and keep their rule. He deletes one, which is replaced, and unlocks the next one, which is
// mended. It returns those that are deleted.
func (s *site) tend(t *testing.T, done <-chan struct{}) []string {
	t.Helper()
	c := fleet.Config{Access: apiclient.Access{Kubeconfig: s.Kubeconfig(t, "operator", pkix.Name{CommonName: "operator", Organization: []string{"system:masters"}}), IsOperator: true, Namespace: "perch-system", Version: "v0"}}
	var deleted []string
	for n := 0; ; {
		select {
		case <-done:
			return deleted
		case <-time.After(10 * time.Second):
		}
		seen, err := fleet.Inspect(t.Context(), c)
		if err != nil {
			t.Errorf("the operator sees nothing: %v", err)
			continue
		}
		away := map[string]bool{}
		for _, m := range seen.Members {
			away[m.Name] = !m.Ready
		}
		for _, slot := range seen.Slots {
			if !away[slot.Holder] {
				continue
			}
			if n++; n%2 == 0 {
				s.persist(t, http.MethodDelete, "/api/v1/nodes/"+slot.Holder, nil)
				deleted = append(deleted, slot.Holder)
				continue
			}
			if _, err := fleet.Unlock(t.Context(), c, slot, rule.OperatorAction{By: "operator", Time: time.Now(), Reason: "it is off, and is mended"}); err != nil {
				t.Errorf("unlock %s: %v", slot.Name, err)
			}
		}
	}
}

// revive brings the dead back whose Nodes were not deleted. They go on from what is on their disks.
func (s *site) revive(t *testing.T, d deaths) {
	t.Helper()
	for _, n := range s.nodes {
		if slices.Contains(d.all(), n.name) && !slices.Contains(d.deleted, n.name) {
			s.setReady(t, n.name, corev1.ConditionTrue)
			n.begin(t.Context())
		}
	}
	s.await(t, *s.push.commit.Load(), func(n *node) bool { return !slices.Contains(d.deleted, n.name) })
}
