//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

const podTemplate = `{metadata: {labels: {app: NAME}}, spec: {restartPolicy: RESTART, nodeSelector: {example.com/none: ""}, containers: [{name: app, image: example.com/app:1}]}}`

// sampleObjects holds an object for several API groups, in the order of creation. NAME stands for its name. No Pod is
// ever scheduled.
var sampleObjects = []struct{ collection, fields string }{
	{"/api/v1/namespaces/default/secrets", "stringData: {key: NAME}"},
	{"/api/v1/namespaces/default/services", "spec: {selector: {app: NAME}, ports: [{port: 80}]}"},
	{"/api/v1/namespaces/default/persistentvolumeclaims", "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"},
	{"/apis/apps/v1/namespaces/default/deployments", "spec: {selector: {matchLabels: {app: NAME}}, template: " + strings.Replace(podTemplate, "RESTART", "Always", 1) + "}"},
	{"/apis/batch/v1/namespaces/default/jobs", "spec: {template: " + strings.Replace(podTemplate, "RESTART", "Never", 1) + "}"},
	{"/apis/policy/v1/namespaces/default/poddisruptionbudgets", "spec: {minAvailable: 1, selector: {matchLabels: {app: NAME}}}"},
	{"/apis/networking.k8s.io/v1/namespaces/default/networkpolicies", "spec: {podSelector: {}}"},
	{"/apis/resource.k8s.io/v1/namespaces/default/resourceclaims", "spec: {devices: {requests: [{name: device, exactly: {deviceClassName: NAME}}]}}"},
	{"/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies", `spec: {reinvocationPolicy: Never,
  matchConstraints: {resourceRules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [none]}]},
  mutations: [{patchType: JSONPatch, jsonPatch: {expression: '[JSONPatch{op: "add", path: "/a", value: "b"}]'}}]}`},
	{"/apis/NAME.example.com/v1/samples", "apiVersion: NAME.example.com/v1\nkind: Sample\nspec: {key: NAME}"},
}

const sampleDefinition = `spec:
  group: NAME.example.com
  scope: Cluster
  names: {plural: samples, kind: Sample}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`

// writeObjects creates objects of many kinds, and waits until the controller manager and the scheduler have acted on them.
func (u *upgradeWorld) writeObjects(ctx context.Context, name string) {
	u.t.Helper()
	expand := func(text string) string { return strings.ReplaceAll(text, "NAME", name) }
	u.createObject(ctx, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", expand("samples.NAME.example.com"), expand(sampleDefinition))
	for _, sample := range sampleObjects {
		u.createObject(ctx, expand(sample.collection), name, expand(sample.fields))
	}
	u.await(3*time.Minute, "the controller manager has created a Pod for "+name+", and the scheduler has examined it", func() bool {
		var pods struct {
			Items []struct {
				Status struct{ Conditions []metav1.Condition }
			}
		}
		err := u.Do(ctx, http.MethodGet, "/api/v1/namespaces/default/pods?labelSelector=app%3D"+name, nil, &pods)
		return err == nil && len(pods.Items) > 0 && len(pods.Items[0].Status.Conditions) > 0
	})
}

func (u *upgradeWorld) createObject(ctx context.Context, collection, name, fields string) {
	u.t.Helper()
	var object map[string]any
	if err := yaml.Unmarshal(fmt.Appendf(nil, "metadata: {name: %s}\n%s\n", name, fields), &object); err != nil {
		u.t.Fatal(err)
	}
	// A new custom resource is served after a moment.
	u.retry(func() error {
		if u.Do(ctx, http.MethodGet, path.Join(collection, name), nil, nil) == nil {
			return nil
		}
		return u.Do(ctx, http.MethodPost, collection, object, nil)
	})
	u.objects = append(u.objects, path.Join(collection, name))
	for _, m := range u.Nodes {
		u.get(ctx, m, path.Join(collection, name), new(any))
	}
}

// checkObjectsIfReady fails if the node's API server is ready, but reports that an object is missing or cannot be decoded.
// Other errors are expected while it restarts.
func (u *upgradeWorld) checkObjectsIfReady(ctx context.Context, m *cluster.Member) {
	u.t.Helper()
	if m.APIServerReady(ctx) != nil {
		return
	}
	for _, object := range u.objects {
		err := m.APIGet(ctx, object, new(any))
		if err == nil {
			continue
		}
		isUnreadable := strings.HasSuffix(err.Error(), "404 Not Found") || strings.HasSuffix(err.Error(), "500 Internal Server Error")
		if isUnreadable && m.APIServerReady(ctx) == nil {
			u.t.Errorf("%s: %v", m.Name, err)
		}
		return
	}
}

// checkAllObjects reads the test's objects from the node's API server, and lists every resource that it serves. That
// includes the objects that the control plane has written for itself.
func (u *upgradeWorld) checkAllObjects(ctx context.Context, m *cluster.Member) {
	u.t.Helper()
	for _, object := range u.objects {
		u.get(ctx, m, object, new(any))
	}
	var groups metav1.APIGroupList
	u.get(ctx, m, "/apis", &groups)
	prefixes := []string{"/api/v1"}
	for _, group := range groups.Groups {
		for _, v := range group.Versions {
			prefixes = append(prefixes, "/apis/"+v.GroupVersion)
		}
	}
	count := 0
	for _, prefix := range prefixes {
		var resources metav1.APIResourceList
		u.get(ctx, m, prefix, &resources)
		for _, resource := range resources.APIResources {
			// Component statuses are probed instead of stored.
			if slices.Contains(resource.Verbs, "list") && resource.Name != "componentstatuses" {
				var list struct{ Items []struct{} }
				u.get(ctx, m, prefix+"/"+resource.Name, &list)
				count += len(list.Items)
			}
		}
	}
	if count < len(u.objects) {
		u.t.Errorf("%s lists only %d objects", m.Name, count)
	}
	u.Say("%s can read all %d objects", m.Name, count)
}

func (u *upgradeWorld) get(ctx context.Context, m *cluster.Member, apiPath string, to any) {
	u.t.Helper()
	u.retry(func() error { return m.APIGet(ctx, apiPath, to) })
}

// retry repeats a request that a busy API server may reject, and fails the test if it never succeeds.
func (u *upgradeWorld) retry(request func() error) {
	u.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(500 * time.Millisecond) {
		err := request()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			u.t.Fatal(err)
		}
	}
}
