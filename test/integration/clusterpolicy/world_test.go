//go:build e2e

package clusterpolicy

import (
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

const (
	nodes  = "/api/v1/nodes"
	slots  = "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases"
	events = "/apis/events.k8s.io/v1/namespaces/default/events"
)

// elsewhere is a collection of Leases that perch has no business in.
func elsewhere(namespace string) string { return strings.Replace(slots, "perch-system", namespace, 1) }

// lease is a slot as an agent makes it, free without a holder.
func lease(name, holder string) map[string]any {
	spec := map[string]any{"acquireTime": "2026-01-01T00:00:00.000000Z", "renewTime": "2026-01-01T00:00:00.000000Z", "leaseTransitions": 1}
	if holder != "" {
		spec["holderIdentity"] = holder
	}
	return map[string]any{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": spec,
		"metadata": map[string]any{"name": name, "labels": map[string]any{"perch/group": name[:max(0, strings.LastIndex(name, "-"))]}, "annotations": map[string]any{"perch/commit": strings.Repeat("c", 40)}}}
}

// with sets a field, given by its path with a slash between its keys where no key has one.
func with(o map[string]any, value any, path ...string) map[string]any {
	at := o
	for _, key := range path[:len(path)-1] {
		next, found := at[key].(map[string]any)
		if !found {
			next = map[string]any{}
			at[key] = next
		}
		at = next
	}
	at[path[len(path)-1]] = value
	return o
}

func nodeOf(name string, ready bool) map[string]any {
	status := "False"
	if ready {
		status = "True"
	}
	return map[string]any{"apiVersion": "v1", "kind": "Node",
		"metadata": map[string]any{"name": name, "labels": map[string]any{"kubernetes.io/hostname": name, "foo/bar": "x", "perch/group": "web"},
			"annotations": map[string]any{"somebody/else": "x", "perch/outcome": "Confirmed"}},
		"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": status}}}}
}

func eventAbout(kind, name string) map[string]any {
	return map[string]any{"apiVersion": "events.k8s.io/v1", "kind": "Event", "metadata": map[string]any{"name": "x.perch.1", "namespace": "default"}, "eventTime": "2026-01-01T00:00:00.000000Z",
		"reportingController": "perch", "reportingInstance": "a", "action": "Sync", "reason": "RolledBack", "note": "etcd crashes", "type": "Warning",
		"regarding": map[string]any{"apiVersion": "v1", "kind": kind, "name": name, "uid": name}}
}

// standing are the Leases that there are before each attempt, each with its holder.
var standing = map[string]map[string]string{
	"perch-system":    {"web-0": "", "web-1": "a", "web-2": "b", "web-3": "unready", "web-4": "gone", "web-6": "a", "web-7": "", "fleet": ""},
	"kube-node-lease": {"a": "a", "b": "b"},
	"kube-system":     {"kube-scheduler": "a"},
}

// reset makes everything as it was before the first attempt: Nodes a and b are Ready, unready is not, gone is not there.
func reset(t *testing.T, c *apiserver.Cluster) {
	t.Helper()
	must := func(method, path string, body any) {
		if code := c.Do(t, method, path, body, nil); code/100 != 2 {
			t.Fatalf("%s %s: %d", method, path, code)
		}
	}
	for _, name := range []string{"a", "b", "unready"} {
		if c.Do(t, http.MethodGet, nodes+"/"+name, nil, nil) == http.StatusNotFound {
			must(http.MethodPost, nodes, nodeOf(name, name != "unready"))
			continue
		}
		must(http.MethodPut, nodes+"/"+name, nodeOf(name, name != "unready"))
	}
	resetLeases(t, c)
	must(http.MethodDelete, events, nil)
}

func resetLeases(t *testing.T, c *apiserver.Cluster) {
	t.Helper()
	for namespace, leases := range standing {
		if code := c.Do(t, http.MethodDelete, elsewhere(namespace), nil, nil); code != http.StatusOK {
			t.Fatalf("delete the leases of %s: %d", namespace, code)
		}
		for name, holder := range leases {
			kept := with(lease(name, holder), "then by olga: x", "metadata", "annotations", "perch/unlocked")
			if name == "web-6" || name == "web-7" { // which were taken over before
				mark(kept)
			}
			if code := c.Do(t, http.MethodPost, elsewhere(namespace), kept, nil); code != http.StatusCreated {
				t.Fatalf("create lease %s/%s: %d", namespace, name, code)
			}
		}
	}
}
