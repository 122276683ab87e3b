package health

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/standin"
)

func TestWhatANodeHasOfNormalPods(t *testing.T) {
	t.Parallel()
	const running, exited = criv1.ContainerState_CONTAINER_RUNNING, criv1.ContainerState_CONTAINER_EXITED
	sandbox := func(source, app string) []*criv1.PodSandbox {
		s := sandboxOf("u1", "", "")
		s.Annotations, s.Labels["app"] = map[string]string{kubelet.AnnotationConfigSource: source}, app
		return []*criv1.PodSandbox{s}
	}
	pod := func(source string, ready bool) *corev1.Pod {
		p := podOf("u1", "", "", ready)
		p.Annotations, p.Labels = map[string]string{kubelet.AnnotationConfigSource: source}, map[string]string{"app": "a"}
		return p
	}
	mirror := pod(kubelet.ConfigSourceAPI, true)
	mirror.Annotations[kubelet.AnnotationMirror] = "x"
	container := func(state criv1.ContainerState) []*criv1.Container {
		return []*criv1.Container{{Id: "old", State: state, Labels: map[string]string{kubelet.LabelContainerName: "c"}}}
	}
	kept, away := standin.Observation{Active: true}, standin.Observation{APIServerDown: true}
	for _, c := range []struct {
		name       string
		kubelet    fakeKubelet
		runtime    runtime
		untilReady bool
		apiServer  int // what the kubelet's says; 0: it is not healthy
		url        string
		want       standin.Observation
		removed    bool // what has ended
	}{
		{name: "one that runs, whatever the kubelet knows", kubelet: fakeKubelet{shut: true}, runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(running)}, want: kept},
		{name: "one that the kubelet starts again", runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(exited)}, want: kept},
		{name: "one that ended after a restart of the kubelet, which does not know it", kubelet: fakeKubelet{shut: true},
			runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(exited)}, apiServer: 200, want: away, removed: true},
		{name: "a sandbox alone", kubelet: fakeKubelet{shut: true}, runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a")}, want: away},
		{name: "the stand-in itself", kubelet: fakeKubelet{shut: true}, runtime: runtime{sandboxes: sandbox("file", "a"), containers: container(running)}, want: away},
		{name: "a Pod with other labels", kubelet: fakeKubelet{shut: true}, runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "b"), containers: container(running)}, want: away},
		{name: "none, and the API server answers", apiServer: 200},
		{name: "none, and the API server asks who we are", apiServer: 401},
		{name: "none, and the API server went away later", want: away},
		{name: "none, and the kubelet may wait for its staticPodURL", kubelet: fakeKubelet{shut: true}, apiServer: 200, url: "http://u.test/pods"},
		{name: "one that is ready", kubelet: fakeKubelet{pods: []*corev1.Pod{pod(kubelet.ConfigSourceAPI, true)}}, runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(running)},
			untilReady: true, want: standin.Observation{Active: true, Ready: true}},
		{name: "one that is not ready", kubelet: fakeKubelet{pods: []*corev1.Pod{pod(kubelet.ConfigSourceAPI, false), pod("file", true), mirror}},
			runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(running)}, untilReady: true, want: kept},
		{name: "one that writes to the stand-in's folder", runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(running),
			mounts: []*criv1.Mount{{HostPath: "/etc/dns"}, {HostPath: "/var/lib/dns/"}}}, want: standin.Observation{Active: true, SharedDir: "/var/lib/dns"}},
		{name: "one that only reads it", runtime: runtime{sandboxes: sandbox(kubelet.ConfigSourceAPI, "a"), containers: container(running),
			mounts: []*criv1.Mount{{HostPath: "/var/lib/dns", Readonly: true}}}, want: kept},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(cmp.Or(c.apiServer, 500)) }))
			defer server.Close()
			n := newTestNode(t, &c.kubelet, &c.runtime, Config{StaticPodURL: c.url})
			n.kubeconfigPath = func() string { return kubeconfigFor(t, server.URL) }
			selector, err := labels.Parse("app=a")
			if err != nil {
				t.Fatal(err)
			}
			got, err := n.NormalPods.InspectNormalPods(t.Context(), standin.Rule{Namespace: "kube-system", Selector: selector, UntilReady: c.untilReady, DataDirs: []string{"/var/lib/dns"}}, true)
			if err != nil || got != c.want {
				t.Errorf("%+v, %v; want %+v", got, err, c.want)
			}
			if removed := len(c.runtime.removed) > 0; removed != c.removed {
				t.Errorf("removed are %v", c.runtime.removed)
			}
		})
	}
}

// A look every 10 s must not fill the kubelet's log: it writes a line for each list of its Pods.
func TestTheKubeletIsNotAskedWhileANormalPodRuns(t *testing.T) {
	sandbox := sandboxOf("u1", "", "")
	sandbox.Annotations = map[string]string{kubelet.AnnotationConfigSource: kubelet.ConfigSourceAPI}
	var asked []string
	n := newTestNode(t, &fakeKubelet{}, &runtime{asked: func(what string) { asked = append(asked, what) }, sandboxes: []*criv1.PodSandbox{sandbox},
		containers: []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING}}}, Config{})
	facts, err := n.NormalPods.InspectNormalPods(t.Context(), standin.Rule{Namespace: "kube-system", Selector: labels.Everything(), UntilReady: true}, false)
	if said := strings.Join(asked, " "); err != nil || !facts.Active || said != "ListPodSandbox ListContainers" {
		t.Errorf("%+v, %v, asked %s", facts, err, said)
	}
}

func kubeconfigFor(t *testing.T, server string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kubelet.conf")
	text := `apiVersion: v1
kind: Config
current-context: kubelet@here
contexts: [{name: other, context: {cluster: other}}, {name: kubelet@here, context: {cluster: here, user: kubelet}}]
clusters: [{name: other, cluster: {server: "https://other.test"}}, {name: here, cluster: {server: "` + server + `/"}}]
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
