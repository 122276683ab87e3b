package fleet

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var soakingCanary = nodeselect.Group{Name: "canary", Soak: metav1.Duration{Duration: time.Hour}}

// newNodeAfter returns a node that desires c1, and has confirmed the revisions of some commits in that order.
func newNodeAfter(commits ...string) status.Node {
	var records []state.Record
	from := ""
	for _, commit := range commits {
		origin := state.Origin{Commit: commit, Digest: "d-" + commit}
		records = append(records, state.Record{Origin: origin, From: from, Outcome: lifecycle.Confirmed})
		from = origin.Digest
	}
	node := in(cp, c1, soakingCanary).node(true)
	node.Facts = factsOf(records...)
	return node
}

func TestCluster_SkipsTheSoakOnlyWithTheNodesOwnEvidence(t *testing.T) {
	withoutEvidence := newNodeAfter(c1, old)
	for i := range withoutEvidence.Facts.Revisions {
		withoutEvidence.Facts.Revisions[i].AllowsReturn = false
	}
	for name, test := range map[string]struct {
		node     status.Node
		isReturn bool
	}{
		"the node ran the revision before":           {newNodeAfter(c1, old), true},
		"the node has joined after the revision":     {newNodeAfter(old), false},
		"the node has skipped the revision":          {newNodeAfter(c2, old), false},
		"the node has left the revision by a return": {newNodeAfter(old, c1, old), false},
		"an older release has written the state":     {withoutEvidence, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "x")
			c.agent("x", t.TempDir()).Settle(t.Context(), in(soakingCanary, c1).ran(), true)
			err := c.agent("a", t.TempDir()).Cluster.Acquire(t.Context(), test.node, false)
			if test.isReturn {
				goes(t, err)
			} else {
				waits(t, err, "to soak")
			}
			if hasSlot := c.holder("cp-0") == "a"; hasSlot != test.isReturn {
				t.Errorf("the node holds a slot: %t, want %t", hasSlot, test.isReturn)
			}
			if place := c.says("a", "annotations", AnnotationPlace); strings.Contains(place, `"return":true`) != test.isReturn {
				t.Errorf("the node has published %s, want a return: %t", place, test.isReturn)
			}
		})
	}
}

// An agent of an older release waits for the soak too, and publishes the same.
func TestCluster_LetsAReturnPassAPeerThatWaitsForTheSoak(t *testing.T) {
	c := newCluster(t, "a", "b", "x")
	c.agent("x", t.TempDir()).Settle(t.Context(), in(soakingCanary, c1).ran(), true)
	waits(t, c.agent("a", t.TempDir()).Cluster.Acquire(t.Context(), newNodeAfter(old), false), "to soak")
	b := c.agent("b", t.TempDir()).Cluster
	waits(t, b.Acquire(t.Context(), newNodeAfter(c1, old), false), "queued behind node a")
	b.view.EligibleSince["a"] = b.view.EligibleSince["a"].Add(-rule.PriorityTimeout - time.Second)
	goes(t, b.Acquire(t.Context(), newNodeAfter(c1, old), false))
}
