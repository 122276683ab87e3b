//go:build e2e

package clusterpolicy

import (
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// An API server that knows of no Node at all cannot say that one is gone.
func TestWithoutNodesNothingIsTakenOver(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	resetLeases(t, c)
	takesOver := attempt{name: "takes over", by: agentA, method: http.MethodPut, path: slots + "/web-4", change: takeover("a")}
	takes := attempt{name: "takes a free slot", by: agentA, method: http.MethodPut, path: slots + "/web-0", change: hold("a")}
	refuses := func() bool {
		answer := takesOver.make(t, c, who, true)
		return answer.Code/100 == 4 && strings.Contains(message(answer), "no params found for policy binding")
	}
	eventually(t, "a refusal", refuses)
	if answer := takes.make(t, c, who, true); !takes.asItHasTo(answer) {
		t.Errorf("take a free slot: %d %s", answer.Code, message(answer))
	}

	objects := read(t)
	policy, binding := find(t, objects, "ValidatingAdmissionPolicy", "perch-nodes-takeover", ""), find(t, objects, "ValidatingAdmissionPolicyBinding", "perch-nodes-takeover", "")
	for _, x := range []mutant{
		without(t, binding, "refusing where nothing is found", func(o object) { with(o, "Allow", "spec", "paramRef", "parameterNotFoundAction") }),
		without(t, policy, "failing", func(o object) { with(o, "Ignore", "spec", "failurePolicy") }),
	} {
		t.Run(x.name, func(t *testing.T) {
			apply(t, c, x.less)
			eventually(t, "it comes out otherwise", func() bool { return !refuses() })
			apply(t, c, x.whole)
			eventually(t, "it comes out as before", refuses)
		})
	}
}
