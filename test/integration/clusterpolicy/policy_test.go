//go:build e2e

package clusterpolicy

import (
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

func TestWhoMayDoWhat(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	for _, a := range table() {
		t.Run(a.name, func(t *testing.T) {
			answer := a.make(t, c, who, false)
			if !a.asItHasTo(answer) {
				t.Errorf("%s %s: %d %s; want %q", a.method, a.path, answer.Code, message(answer), a.says)
			}
			if answer.Code/100 == 2 && a.method != http.MethodGet {
				reset(t, c)
			}
			t.Logf("%d %s", answer.Code, message(answer))
		})
	}
}

// A status that is sent to a Node itself is passed over by the API server, so there is nothing to refuse.
func TestAnAgentDoesNotChangeAStatus(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	attempt{by: agentA, method: patch, path: nodes + "/a", body: m{"status": m{"conditions": []any{m{"type": "Ready", "status": "False"}}}}}.make(t, c, who, false)
	var found corev1.Node
	c.Do(t, http.MethodGet, nodes+"/a", nil, &found)
	if len(found.Status.Conditions) != 1 || found.Status.Conditions[0].Status != corev1.ConditionTrue {
		t.Errorf("the conditions are %v", found.Status.Conditions)
	}
}

// settled resets the world, and waits until what looks after takeovers knows its Nodes.
func settled(t *testing.T, c *apiserver.Cluster, who users) {
	t.Helper()
	reset(t, c)
	for _, a := range refusedToAgents {
		if a.says != rbac {
			eventually(t, a.name, func() bool { return a.asItHasTo(a.make(t, c, who, true)) })
		}
	}
}
