package fleet

import (
	"net/http"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

// etcd is where a node stands whose change takes its member of etcd down.
func (s self) etcd() self {
	s.Etcd = true
	return s
}

// Each group has its own slots, and etcd says of each member by itself that it can be spared.
func TestOneMemberOfEtcdIsChangedAtATimeWhateverGroupsTheirNodesAreOf(t *testing.T) {
	canary, group := nodeselect.Group{Name: "canary"}, nodeselect.Group{Name: "cp"}
	c := newCluster(t, "a", "x")
	a, x := c.agent("a", t.TempDir()), c.agent("x", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(group, c1).etcd()))
	waits(t, x.Acquire(t.Context(), in(canary, c2).etcd()), `it changes etcd: node a in group "cp" is also changing etcd`)
	if c.holder("canary-0") != "" {
		t.Errorf("%s has a slot that it does not use", c.holder("canary-0"))
	}
	goes(t, x.Acquire(t.Context(), in(canary, c2))) // what does not touch etcd goes on
	x.Settle(t.Context(), in(canary, c2).ran(), true)
	a.Settle(t.Context(), in(group, c1).ran(), true)
	goes(t, x.Acquire(t.Context(), in(canary, c2).etcd()))
	c.remove(nodesPath + "/x")
	goes(t, a.Acquire(t.Context(), in(group, c2).etcd()))
}

func TestOfTwoThatComeToEtcdAtTheSameMomentNoMoreThanOneGoes(t *testing.T) {
	c := newCluster(t, "a", "x")
	a := c.agent("a", t.TempDir())
	c.fails(func(_ http.ResponseWriter, r *http.Request, _ func()) bool {
		if r.Method == http.MethodPost { // a has seen nobody, and is about to take its slot
			c.put(leasesPath+"/canary-0", map[string]any{"metadata": map[string]any{"name": "canary-0", "labels": map[string]any{"perch/group": "canary"},
				"annotations": map[string]any{AnnotationEtcd: "yes"}}, "spec": map[string]any{"holderIdentity": "x"}})
		}
		return false
	})
	waits(t, a.Acquire(t.Context(), in(cp, c1).etcd()), `node x in group "canary" is also changing etcd`)
	if a.Settle(t.Context(), in(cp, c1), true); c.holder("cp-0") != "-" {
		t.Errorf("%s keeps a slot that it does not use", c.holder("cp-0"))
	}
}

func TestWhoHasASlotThatTheGroupHasNoMoreGivesItBack(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	two := nodeselect.Group{Name: "cp", MaxUnavailable: number(2)}
	a.Settle(t.Context(), in(two, c1), true)
	b.Settle(t.Context(), in(two, c1), true)
	goes(t, a.Acquire(t.Context(), in(two, c1)))
	goes(t, b.Acquire(t.Context(), in(two, c1)))
	goes(t, a.Acquire(t.Context(), in(cp, c2))) // by now one at a time
	waits(t, b.Acquire(t.Context(), in(cp, c2)), `maxUnavailable of group "cp" is now 1`)
	if b.Settle(t.Context(), in(cp, c2), true); c.holder("cp-0") != "a" || c.holder("cp-1") != "-" {
		t.Errorf("%s and %s have them", c.holder("cp-0"), c.holder("cp-1"))
	}
}
