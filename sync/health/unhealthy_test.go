package health

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

func adopted(t *testing.T, name, component string) render.Manifest {
	t.Helper()
	m, err := render.Parse(name+".yaml", []byte(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "`+name+`", "namespace": "kube-system", "labels": {"component": "`+component+
		`"}}, "spec": {"containers": [{"name": "main", "image": "i"}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func named(pod *corev1.Pod, name string) *corev1.Pod {
	pod.Name = name + "-n"
	return pod
}

func sandboxNamed(name, uid, digest, attempt string) *criv1.PodSandbox {
	sandbox := sandboxOf(uid, digest, attempt)
	sandbox.Labels[kubelet.LabelPodName] = name + "-n"
	return sandbox
}

func TestWhatIsWrongBeforeAChange(t *testing.T) {
	t.Parallel()
	etcd := wanted(t, "")[0]
	found := adopted(t, "found", "")
	server := adopted(t, "kube-apiserver", "kube-apiserver")
	well, _ := apiServerThat(t, http.StatusOK)
	unhealthy, _ := apiServerThat(t, http.StatusInternalServerError)
	etcdPod, etcdSandbox := podOf("u2", "d2", "2", true), sandboxOf("u2", "d2", "2")
	foundPod, foundSandbox := named(podOf("u3", "", "", true), "found"), sandboxNamed("found", "u3", "", "")
	serverPod, serverSandbox := named(podOf("u4", "", "", true), "kube-apiserver"), sandboxNamed("kube-apiserver", "u4", "", "")
	for _, c := range []struct {
		name      string
		set       render.Manifests
		pods      []*corev1.Pod
		sandboxes []*criv1.PodSandbox
		apiServer string
		want      map[string]string // parts of the reasons
	}{
		{name: "nothing", set: render.Manifests{etcd, found}, pods: []*corev1.Pod{etcdPod, foundPod}, sandboxes: []*criv1.PodSandbox{etcdSandbox, foundSandbox}},
		{name: "no Pod at all"},
		{name: "one is not Ready, and one that was found in place is not there, but another of its name", set: render.Manifests{etcd, found},
			pods: []*corev1.Pod{podOf("u2", "d2", "2", false), named(podOf("u3", "d1", "1", true), "found")}, sandboxes: []*criv1.PodSandbox{etcdSandbox, foundSandbox},
			want: map[string]string{"etcd.yaml": "not Ready", "found.yaml": "previous version"}},
		{name: "the API server is ready", set: render.Manifests{server}, pods: []*corev1.Pod{serverPod}, sandboxes: []*criv1.PodSandbox{serverSandbox}, apiServer: well},
		{name: "one has a sandbox too many, and the API server is not ready", set: render.Manifests{etcd, server}, pods: []*corev1.Pod{etcdPod, serverPod},
			sandboxes: []*criv1.PodSandbox{etcdSandbox, sandboxOf("u1", "d1", "1"), serverSandbox}, apiServer: unhealthy,
			want: map[string]string{"etcd.yaml": "1 from a previous version", "kube-apiserver.yaml": "API server is not ready"}},
		{name: "an API server elsewhere is no fault of this node's Pods", set: render.Manifests{etcd}, pods: []*corev1.Pod{etcdPod},
			sandboxes: []*criv1.PodSandbox{etcdSandbox}, apiServer: unhealthy},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t, &fakeKubelet{pods: c.pods}, &runtime{sandboxes: c.sandboxes}, Config{APIServer: c.apiServer})
			if len(c.want) == 0 {
				n.limits.baselineTimeout = 2 * long // which is not waited for where all is healthy
			}
			ctx, cancel := context.WithTimeout(t.Context(), long)
			defer cancel()
			began := time.Now()
			unhealthy, err := n.UnhealthyPods(ctx, c.set)
			took := time.Since(began)
			if err != nil || len(unhealthy) != len(c.want) {
				t.Errorf("%v, %v, want %v", unhealthy, err, c.want)
			}
			for file, part := range c.want {
				if !strings.Contains(unhealthy[file], part) {
					t.Errorf("%s: %q, want %q", file, unhealthy[file], part)
				}
			}
			if len(c.want) > 0 && took < defaultBaselineTimeout {
				t.Errorf("they had %s to become healthy", took)
			}
		})
	}
}

func TestWhatCannotBeSeenIsNoIllness(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		kubelet fakeKubelet
		healthz string
		want    string
	}{
		{name: "no kubelet", healthz: "http://127.0.0.1:1/healthz", want: "the kubelet is unreachable"},
		{name: "a kubelet that does not show its Pods", kubelet: fakeKubelet{silent: true}, want: "Pods API is unreachable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t, &c.kubelet, &runtime{}, Config{Healthz: c.healthz})
			if unhealthy, err := n.UnhealthyPods(t.Context(), wanted(t, "")); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, %v", unhealthy, err)
			}
		})
	}
}

func TestAContainerThatIsProbedSlowlyIsHealthyBeforeAChangeAtTheFirstSuccess(t *testing.T) {
	r := &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, executed: make(chan []string, 10),
		containers: []*criv1.Container{{Id: "c", State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}}}
	n := newTestNode(t, nil, r, Config{})
	n.limits.baselineTimeout = long
	unhealthy, err := n.UnhealthyPods(t.Context(), wanted(t, `, "readinessProbe": {"exec": {"command": ["check"]}, "successThreshold": 5}`))
	if err != nil || len(unhealthy) > 0 {
		t.Errorf("%v, %v", unhealthy, err)
	}
	if got := strings.Join(<-r.executed, " "); got != "c check" {
		t.Errorf("ran %q", got)
	}
	if n.Evidence() != kubelet.SourceRuntime.String() {
		t.Errorf("by %q", n.Evidence())
	}
}
