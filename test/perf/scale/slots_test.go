//go:build scale

package scale

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// asker is an agent that asks when the test says so.
type asker struct {
	*fleet.Cluster
	name  string
	place nodeselect.Place
}

func (s *site) askers(nodes []*node) []*asker {
	var all []*asker
	for _, n := range nodes {
		all = append(all, &asker{name: n.name, place: n.place,
			Cluster: fleet.New(fleet.Config{Access: apiclient.Access{Kubeconfig: n.kubeconfig, Node: n.name, Namespace: "perch-system", Version: "v0", Log: n.log}}, n.dir)})
	}
	return all
}

func (a *asker) at(running, wanted string) status.Node {
	return status.Node{Place: &a.place, Confirmed: revision(running), Desired: revision(wanted)}
}

// ask returns whether it holds a slot now.
func (a *asker) ask(t *testing.T, running, wanted string) bool {
	t.Helper()
	return a.askAs(t, running, wanted, lifecycle.CheckSlot)
}

// askAs asks as somebody who says that he waits for something; who waits for something else than a slot keeps nobody back.
func (a *asker) askAs(t *testing.T, running, wanted, waits string) bool {
	t.Helper()
	now := a.at(running, wanted)
	now.Wait = &state.Wait{Check: waits}
	err := a.Acquire(t.Context(), now, false)
	var wait *rule.RetryAfterError
	if err != nil && (!errors.As(err, &wait) || strings.Contains(err.Error(), "failed to request a rollout slot")) {
		t.Errorf("node %s: %v", a.name, err)
	}
	return err == nil
}

func (s *site) slot(t *testing.T, name string) (coordinationv1.Lease, string) {
	t.Helper()
	var l coordinationv1.Lease
	s.Do(t, http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases/"+name, nil, &l)
	if l.Spec.HolderIdentity == nil {
		return l, ""
	}
	return l, *l.Spec.HolderIdentity
}

// clean fails if the audit log shows that a rule was broken.
func (s *site) clean(t *testing.T) *Ledger {
	t.Helper()
	entries, err := ReadAudit(s.AuditLog(t))
	if err != nil {
		t.Fatal(err)
	}
	rules := Rules{Percent: *percent}
	for _, g := range s.groups {
		rules.Groups = append(rules.Groups, g.Name)
	}
	ledger := NewLedger(rules, entries)
	for _, violation := range ledger.Violations {
		t.Error(violation)
	}
	return ledger
}

func TestSlots(t *testing.T) {
	s := newSite(t, 100, 1, 0)
	all := s.askers(s.nodes)
	old, next, last := s.push.is(0), s.push.is(1), s.push.is(2)
	settle := func(a *asker, running, wanted string) {
		t.Helper()
		if a.SyncStatus(context.Background(), a.at(running, wanted)) != 0 {
			t.Errorf("node %s could not say where it stands", a.name)
		}
	}
	for _, a := range all {
		settle(a, old, old)
	}
	has := map[*asker]bool{}
	t.Run("a hundred nodes race for ten slots", func(t *testing.T) {
		for i := range 10 { // free ones that are there, so that they are replaced and not made
			l := coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("ring-0-", i), Labels: map[string]string{fleet.LabelGroup: "ring-0"}}}
			if code := s.Do(t, http.MethodPost, "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases", l, nil); code != http.StatusCreated {
				t.Fatalf("make slot %d: %d", i, code)
			}
		}
		var mutex sync.Mutex
		for range 20 {
			var racing sync.WaitGroup
			for _, a := range all {
				if has[a] {
					continue
				}
				racing.Go(func() {
					if a.askAs(t, old, next, "image") { // so that each of them takes itself for the first
						mutex.Lock()
						defer mutex.Unlock()
						has[a] = true
					}
				})
			}
			racing.Wait()
			if len(has) >= 10 {
				break
			}
		}
		if ledger := s.clean(t); len(has) != 10 || ledger.Most["ring-0"] != 10 {
			t.Errorf("%d hold a slot, %d at once", len(has), ledger.Most["ring-0"])
		}
	})
	waits := all[slices.IndexFunc(all, func(a *asker) bool { return !has[a] })]
	t.Run("a holder whose Node is gone, and no other, is followed", func(t *testing.T) {
		_, gone := s.slot(t, "ring-0-4")
		if waits.ask(t, old, next) {
			t.Fatal("there was a place")
		}
		s.persist(t, http.MethodDelete, "/api/v1/nodes/"+gone, nil)
		all = slices.DeleteFunc(all, func(a *asker) bool { return a.name == gone })
		maps.DeleteFunc(has, func(a *asker, _ bool) bool { return a.name == gone })
		took := false
		for _, a := range all { // 99 are left, of whom 9 may change
			if !has[a] && a.ask(t, old, next) {
				took = true
			}
		}
		if took {
			t.Error("the tenth of 99 changes")
		}
		var freed *asker
		for a := range has {
			if _, holder := s.slot(t, "ring-0-5"); holder == a.name {
				freed = a
			}
		}
		settle(freed, next, next)
		delete(has, freed)
		for range 5 {
			for _, a := range all {
				if !has[a] && a != freed && !took && a.ask(t, old, next) {
					has[a], took = true, true
					waits = a
				}
			}
		}
		l, holder := s.slot(t, "ring-0-4")
		if _, labelled := l.Labels[fleet.LabelTakeover]; holder != waits.name || !labelled {
			t.Errorf("slot 4 has %q, not %q: %v", holder, waits.name, l.Labels)
		}
		settle(waits, next, next)
		delete(has, waits)
		if l, holder := s.slot(t, "ring-0-4"); holder != "" || len(l.Labels) != 1 {
			t.Errorf("slot 4 has %q: %v", holder, l.Labels)
		}
		s.clean(t)
	})
	t.Run("where one may change, one does, and by the first slot", func(t *testing.T) {
		for _, a := range all {
			a.place.Group.MaxUnavailable = new(intstr.FromInt32(1))
		}
		for len(has) > 0 {
			for _, a := range all {
				if !has[a] && a.ask(t, next, last) {
					t.Fatalf("node %s holds a slot beside %d others", a.name, len(has))
				}
				if len(has) == 3 { // a sample is enough
					break
				}
			}
			for a := range has {
				settle(a, next, next)
				delete(has, a)
				break
			}
		}
		for _, a := range all {
			settle(a, next, next)
		}
		for range 3 {
			for _, a := range all {
				if !has[a] && a.ask(t, next, last) {
					has[a] = true
				}
			}
		}
		if _, holder := s.slot(t, "ring-0-0"); len(has) != 1 || holder == "" {
			t.Errorf("%d hold a slot, the first slot has %q", len(has), holder)
		}
	})
}
