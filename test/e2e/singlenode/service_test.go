//go:build e2e

package singlenode

import (
	"context"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/node"
)

const webService = `apiVersion: v1
kind: Service
metadata: {name: web, namespace: kube-system}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: http}]
`

// webPod returns a Pod that webService selects. Test nodes only have the host network, so each Pod has its own port, and
// the Service refers to the port by name.
func webPod(name string, port int) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: kube-system, labels: {app: web}}
spec:
  hostNetwork: true
  automountServiceAccountToken: false
  containers:
  - name: app
    image: %[2]s
    imagePullPolicy: IfNotPresent
    command: [app, "--listen=127.0.0.1:%[3]d"]
    ports: [{name: http, containerPort: %[3]d}]
    readinessProbe: {httpGet: {host: 127.0.0.1, port: http, path: /readyz}, periodSeconds: 1}
`, name, node.App1, port)
}

// testServiceEndpoints checks that a Service selects a static and a regular Pod together, before and after the static Pod is
// updated in place. The Node must be Ready, or the node lifecycle controller marks its Pods as not ready.
func testServiceEndpoints(r *rig) {
	const file = "overlays/web/static.yaml"
	mirror := "static-" + r.n.Name
	r.edit("perch.yaml", "overlays:\n", "overlays:\n- path: overlays/web\n  nodeSelector: {}\n")
	r.put("overlays/web/kustomization.yaml", "resources: [static.yaml]\n")
	r.put(file, webPod("static", r.freePort()))
	r.start()
	commit := r.pushed("Add a static web server")
	r.createFromYAML("/api/v1/namespaces/kube-system/services", webService)
	r.createFromYAML(podsPath, webPod("normal", r.freePort())+"  nodeName: "+r.n.Name+"\n")
	r.until(2*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	r.wantWebEndpoints(mirror, "normal")

	// perch recreates the mirror Pod after an update in place. The new one is not ready until the kubelet reports its status.
	staticEndpoint := r.watchWebEndpoint(mirror)
	defer staticEndpoint.Close()
	began := time.Now()
	r.updateInPlace("static", file, node.App1, node.App2)
	r.wantWebEndpoints(mirror, "normal")
	r.until(time.Minute, "the static Pod stays a ready endpoint", func() bool { return staticEndpoint.Steady(3 * time.Second) })
	from, to := staticEndpoint.Gap(began)
	r.tl.Add("RESULT static Pod image, in place: Service endpoint disrupted for %.1f s", to.Sub(from).Seconds())

	if err := r.n.APIDelete(r.Context(), podsPath+"/normal"); err != nil {
		r.Fatal(err)
	}
	r.wantWebEndpoints(mirror)
}

func (r *rig) createFromYAML(path, manifest string) {
	r.Helper()
	var object map[string]any
	if err := yaml.Unmarshal([]byte(manifest), &object); err != nil {
		r.Fatal(err)
	}
	if err := r.n.APICreate(r.Context(), path, object); err != nil {
		r.Fatal(err)
	}
}

// wantWebEndpoints waits until the ready endpoints of webService are exactly the named Pods. It compares UIDs so that a
// stale endpoint of a deleted mirror Pod does not count.
func (r *rig) wantWebEndpoints(names ...string) {
	r.Helper()
	r.until(2*time.Minute, fmt.Sprintf("the ready endpoints are %s", names), func() bool {
		want := map[string]types.UID{}
		for _, name := range names {
			var pod corev1.Pod
			if err := r.n.APIGet(r.Context(), podsPath+"/"+name, &pod); err != nil {
				return false
			}
			want[name] = pod.UID
		}
		got, err := r.readyWebEndpoints(r.Context())
		return err == nil && maps.Equal(got, want)
	})
}

// watchWebEndpoint measures how long a Pod is not a ready endpoint of webService.
func (r *rig) watchWebEndpoint(name string) *node.Absence {
	return node.WatchAbsence(r.Context(), func(ctx context.Context) error {
		ready, err := r.readyWebEndpoints(ctx)
		if err == nil && ready[name] == "" {
			return fmt.Errorf("%s is not a ready endpoint", name)
		}
		return err
	})
}

// readyWebEndpoints returns the UIDs of the Pods that are ready endpoints of webService, by Pod name.
func (r *rig) readyWebEndpoints(ctx context.Context) (map[string]types.UID, error) {
	const path = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices?labelSelector=" + discoveryv1.LabelServiceName + "%3Dweb"
	var list discoveryv1.EndpointSliceList
	if err := r.n.APIGet(ctx, path, &list); err != nil {
		return nil, err
	}
	ready := map[string]types.UID{}
	for _, slice := range list.Items {
		for _, endpoint := range slice.Endpoints {
			if isReady := endpoint.Conditions.Ready; isReady != nil && *isReady {
				ready[endpoint.TargetRef.Name] = endpoint.TargetRef.UID
			}
		}
	}
	return ready, nil
}
