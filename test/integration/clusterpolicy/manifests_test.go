//go:build e2e

package clusterpolicy

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

const manifests = "../../../examples/cluster"

// object is one of the manifests.
type object map[string]any

// collections are where objects of each kind are, but for their namespaces.
var collections = map[string][2]string{
	"Namespace":                        {"/api/v1", "namespaces"},
	"ClusterRole":                      {"/apis/rbac.authorization.k8s.io/v1", "clusterroles"},
	"ClusterRoleBinding":               {"/apis/rbac.authorization.k8s.io/v1", "clusterrolebindings"},
	"Role":                             {"/apis/rbac.authorization.k8s.io/v1", "roles"},
	"RoleBinding":                      {"/apis/rbac.authorization.k8s.io/v1", "rolebindings"},
	"ValidatingAdmissionPolicy":        {"/apis/admissionregistration.k8s.io/v1", "validatingadmissionpolicies"},
	"ValidatingAdmissionPolicyBinding": {"/apis/admissionregistration.k8s.io/v1", "validatingadmissionpolicybindings"},
}

func (o object) text(path ...string) string {
	s, _ := o.at(path...).(string)
	return s
}

func (o object) at(path ...string) any {
	var value any = map[string]any(o)
	for _, key := range path {
		m, _ := value.(map[string]any)
		value = m[key]
	}
	return value
}

func (o object) String() string {
	return o.text("kind") + " " + o.text("metadata", "namespace") + "/" + o.text("metadata", "name")
}

func (o object) path() string {
	c := collections[o.text("kind")]
	path := c[0]
	if namespace := o.text("metadata", "namespace"); namespace != "" {
		path += "/namespaces/" + namespace
	}
	return path + "/" + c[1] + "/" + o.text("metadata", "name")
}

// read renders the manifests as kubectl apply -k does.
func read(t *testing.T) []object {
	t.Helper()
	rendered, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), manifests)
	if err != nil {
		t.Fatal(err)
	}
	var found []object
	for _, r := range rendered.Resources() {
		data, err := r.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		var o object
		if err := json.Unmarshal(data, &o); err != nil {
			t.Fatal(err)
		}
		found = append(found, o)
	}
	return found
}

// apply has the API server hold an object as it is here, whatever it held before.
func apply(t *testing.T, c *apiserver.Cluster, o object) {
	t.Helper()
	answer := c.Ask(t, c.Admin, http.MethodPatch, o.path()+"?fieldManager=test&force=true&fieldValidation=Strict", "application/apply-patch+yaml", map[string]any(o))
	if answer.Code != http.StatusOK && answer.Code != http.StatusCreated {
		t.Fatalf("apply %s: %d %s", o, answer.Code, answer.Body)
	}
}

// clusterWithPolicy is one with the manifests in force. It has no Node yet.
func clusterWithPolicy(t *testing.T, o apiserver.Options) *apiserver.Cluster {
	t.Helper()
	c := apiserver.Start(t, o)
	// A namespace that the API server makes itself, a moment after it is ready.
	eventually(t, "the namespaces that every cluster has", func() bool {
		return c.Do(t, http.MethodGet, "/api/v1/namespaces/default", nil, nil) == http.StatusOK && c.Do(t, http.MethodGet, "/api/v1/namespaces/kube-node-lease", nil, nil) == http.StatusOK
	})
	for _, o := range read(t) {
		apply(t, c, o)
	}
	began := time.Now()
	inForce(t, c)
	t.Logf("the policies were in force %s after they were applied", time.Since(began).Round(time.Millisecond))
	return c
}

// inForce waits until each policy refuses what it is there to refuse. A policy is loaded by the API server within a second or two.
func inForce(t *testing.T, c *apiserver.Cluster) {
	t.Helper()
	who := newUsers(t, c)
	for _, probe := range []attempt{
		{by: plain, method: http.MethodPost, path: slots, body: lease("probe-0", "bob")},
		{by: plain, method: http.MethodPost, path: events, body: eventAbout("Node", "b")},
	} {
		eventually(t, "the policies", func() bool { return refused(probe.make(t, c, who, true), "ValidatingAdmissionPolicy") })
	}
}

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	testutil.Await(t, time.Minute, what, is)
}

// clone is a deep copy.
func (o object) clone(t *testing.T) object {
	t.Helper()
	data, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	var copied object
	if err := json.Unmarshal(data, &copied); err != nil {
		t.Fatal(err)
	}
	return copied
}

// find is the object of a kind and a name, in a namespace or none.
func find(t *testing.T, all []object, kind, name, namespace string) object {
	t.Helper()
	at := slices.IndexFunc(all, func(o object) bool {
		return o.text("kind") == kind && o.text("metadata", "name") == name && o.text("metadata", "namespace") == namespace
	})
	if at < 0 {
		t.Fatalf("there is no %s %s/%s", kind, namespace, name)
	}
	return all[at]
}
