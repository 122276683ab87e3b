//go:build e2e

package clusterpolicy

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

const admissionPath = "/apis/admissionregistration.k8s.io/v1/"

// checkSlotAccess returns the result of each dry run of the agent of Node a, and fails the test if they change anything.
func (s *enrollSite) checkSlotAccess(t *testing.T) map[string]error {
	t.Helper()
	dump := func() string {
		var leases, node struct{ Items, Metadata any }
		s.Do(t, http.MethodGet, slots, nil, &leases)
		s.Do(t, http.MethodGet, nodes+"/a", nil, &node)
		return fmt.Sprint(leases.Items, node.Metadata)
	}
	before := dump()
	writes, err := fleet.CheckSlotAccess(t.Context(), s.agentConfig(t, "a", "a").Access, apiclient.Server{URL: s.URL, IsLocal: true})
	if err != nil {
		t.Fatal(err)
	}
	if after := dump(); after != before {
		t.Fatalf("the dry runs have changed %s to %s", before, after)
	}
	return writes
}

// awaitFailedWrites waits until exactly the given writes fail, and returns their errors.
func (s *enrollSite) awaitFailedWrites(t *testing.T, want ...string) (failed map[string]error) {
	t.Helper()
	defer func() { t.Logf("failed writes: %v", failed) }()
	eventually(t, fmt.Sprintf("the writes %q fail", want), func() bool {
		failed = s.checkSlotAccess(t)
		maps.DeleteFunc(failed, func(_ string, err error) bool { return err == nil })
		return slices.Equal(slices.Sorted(maps.Keys(failed)), want)
	})
	return failed
}

// The subtests share one API server, and each continues from the previous one.
func TestCheckSlotAccess_ReachesAdmission(t *testing.T) {
	s := newEnrollSite(t)
	s.enroll(t, 0, "enrolled a\n", "a")
	s.waitForAccess(t, "a", nil)

	for _, test := range []struct {
		name       string
		lease      map[string]any
		wantUpdate bool
	}{
		{"without a slot", nil, false},
		{"beside the slot of another node", lease("cp-0", "b"), false},
		{"with a free slot that an operator has unlocked", with(lease("cp-1", ""), "{}", "metadata", "annotations", "perch/unlocked"), true},
		{"with a slot that the node has taken over", with(lease("cp-2", "a"), "", "metadata", "labels", "perch/takeover"), true},
	} {
		t.Run("perch's own policy admits the dry runs "+test.name, func(t *testing.T) {
			if test.lease != nil {
				if code := s.Do(t, http.MethodPost, slots, test.lease, nil); code != http.StatusCreated {
					t.Fatalf("create the Lease: status %d", code)
				}
			}
			writes := s.checkSlotAccess(t)
			for write, err := range writes {
				if err != nil {
					t.Errorf("%s has failed: %v", write, err)
				}
			}
			if _, hasUpdate := writes["updateLease"]; hasUpdate != test.wantUpdate {
				t.Errorf("the writes are %v, want an update: %t", writes, test.wantUpdate)
			}
		})
	}

	s.applyStream(t, `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: house},
  spec: {policyName: house, validationActions: [Deny]}}`)
	for _, test := range []struct{ write, resource, operation, expression string }{
		{"createLease", "leases", "CREATE", "request.namespace != 'perch-system'"},
		{"updateLease", "leases", "UPDATE", "request.namespace != 'perch-system'"},
		{"patchNode", "nodes", "UPDATE", "object.metadata.?annotations == oldObject.metadata.?annotations"},
	} {
		t.Run("another policy denies only "+test.write, func(t *testing.T) {
			s.applyStream(t, fmt.Sprintf(`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: house},
  spec: {matchConstraints: {resourceRules: [{apiGroups: ["*"], apiVersions: [v1], resources: [%s], operations: [%s]}]},
    validations: [{expression: %q}]}}`, test.resource, test.operation, test.expression))
			if err := s.awaitFailedWrites(t, test.write)[test.write]; !apiclient.HasResponded(err) || !strings.Contains(err.Error(), "'house'") {
				t.Errorf("the error is %v, want the policy's denial", err)
			}
		})
	}

	t.Run("a webhook that is down gives no verdict", func(t *testing.T) {
		if code := s.Do(t, http.MethodDelete, admissionPath+"validatingadmissionpolicybindings/house", nil, nil); code != http.StatusOK {
			t.Fatalf("delete the binding: status %d", code)
		}
		webhook := m{"metadata": m{"name": "down"}, "webhooks": []m{{
			"name": "down.example.com", "sideEffects": "None", "admissionReviewVersions": []string{"v1"},
			"clientConfig":      m{"service": m{"namespace": "default", "name": "missing"}},
			"namespaceSelector": m{"matchLabels": m{"kubernetes.io/metadata.name": "perch-system"}},
			"rules": []m{{
				"apiGroups": []string{"*"}, "apiVersions": []string{"v1"}, "resources": []string{"leases"}, "operations": []string{"*"},
			}},
		}}}
		if code := s.Do(t, http.MethodPost, admissionPath+"validatingwebhookconfigurations", webhook, nil); code != http.StatusCreated {
			t.Fatalf("create the webhook: status %d", code)
		}
		for write, err := range s.awaitFailedWrites(t, "createLease", "updateLease") {
			if apiclient.HasResponded(err) {
				t.Errorf("the error of %s is %v, want no verdict", write, err)
			}
		}
	})
}
