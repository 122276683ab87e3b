//go:build e2e

package clusterpolicy

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// What kubelets do every few seconds is not even looked at, and no other write of an agent than a takeover costs time for each Node.
func TestBystandersAreNotLookedAt(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	for policy, x := range map[string]struct {
		spared, looked attempt
		selector       string // by which the spared one is
	}{
		"perch-nodes-lease": {
			attempt{by: kubeletA, method: http.MethodPut, path: elsewhere("kube-node-lease") + "/a", change: func(map[string]any) {}},
			attempt{by: operator, method: http.MethodPut, path: slots + "/fleet", change: func(map[string]any) {}}, "namespaceSelector"},
		"perch-nodes-takeover": {
			attempt{by: agentA, method: http.MethodPut, path: slots + "/web-0", change: hold("a")},
			attempt{by: operator, method: http.MethodPut, path: slots + "/web-6", change: hold("")}, "objectSelector"},
		"perch-nodes-event": {
			attempt{by: kubeletA, method: http.MethodPost, path: strings.Replace(events, "default", "kube-system", 1), body: with(eventAbout("Pod", "x"), "kube-system", "metadata", "namespace")},
			attempt{by: kubeletA, method: http.MethodPost, path: events, body: eventAbout("Pod", "x")}, "namespaceSelector"},
	} {
		evaluated := func(a attempt) int {
			before := evaluations(t, c, policy)
			if answer := a.make(t, c, who, true); answer.Code/100 != 2 {
				t.Fatalf("%s %s: %d %s", a.method, a.path, answer.Code, message(answer))
			}
			return evaluations(t, c, policy) - before
		}
		if n := evaluated(x.spared); n != 0 {
			t.Errorf("%s was evaluated %d times for %s", policy, n, x.spared.path)
		}
		if evaluated(x.looked) == 0 {
			t.Errorf("%s was not evaluated for %s", policy, x.looked.path)
		}
		whole := find(t, read(t), "ValidatingAdmissionPolicy", policy, "")
		apply(t, c, without(t, whole, x.selector, func(o object) { with(o, map[string]any{}, "spec", "matchConstraints", x.selector) }).less)
		eventually(t, "without its selector it is evaluated", func() bool { return evaluated(x.spared) > 0 })
	}
}

// evaluations is how often the conditions of a policy were evaluated, by the API server's own count.
func evaluations(t *testing.T, c *apiserver.Cluster, policy string) int {
	t.Helper()
	count := 0
	for _, line := range strings.Split(string(c.Ask(t, c.Admin, http.MethodGet, "/metrics", "", nil).Body), "\n") {
		if !strings.HasPrefix(line, "apiserver_admission_match_condition_evaluation_seconds_count{") || !strings.Contains(line, `name="`+policy+`"`) {
			continue
		}
		n, err := strconv.Atoi(line[strings.LastIndex(line, " ")+1:])
		if err != nil {
			t.Fatal(err)
		}
		count += n
	}
	return count
}
