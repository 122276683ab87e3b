package health

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// podsServer is the kubelet's HTTPS server: it wants a client certificate, and answers what it is told to.
func podsServer(t *testing.T, a *kubelettest.Authority, answer http.HandlerFunc) kubelet.APIConfig {
	t.Helper()
	return podsServerNamed(t, a, answer, x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
}

// podsServerNamed is one whose certificate is for certain names.
func podsServerNamed(t *testing.T, a *kubelettest.Authority, answer http.HandlerFunc, names x509.Certificate) kubelet.APIConfig {
	t.Helper()
	return kubelet.APIConfig{URL: kubelettest.ServePods(t, a, answer, names), ClientCertificate: a.File("client"), ClientKey: a.File("client")}
}

func refuse(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"kind": "PodList", "apiVersion": "v1"}`, status)
	}
}

func mirrorOf(pod *corev1.Pod) *corev1.Pod {
	mirror := pod.DeepCopy()
	mirror.UID, mirror.Annotations[kubelet.AnnotationMirror] = "m", "x"
	return mirror
}

func TestAnOlderKubelet(t *testing.T) {
	t.Parallel()
	pending := podOf("u2", "d2", "2", false)
	pending.Status = corev1.PodStatus{Phase: corev1.PodPending}
	sandbox := []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}
	running := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}}
	hang := testutil.NeverRespond
	for _, c := range []struct {
		name     string
		pods     http.HandlerFunc // nil: no client certificate is configured
		runtime  runtime
		deadline time.Duration
		hangs    bool
		probe    string
		want     string // part of the result; empty: healthy
		evidence kubelet.Source
	}{
		{name: "the wanted Pod runs", pods: kubelettest.PodList(podOf("u2", "d2", "2", true)), runtime: runtime{sandboxes: sandbox}, evidence: kubelet.SourcePodsEndpoint},
		{name: "the Pod before it runs", pods: kubelettest.PodList(podOf("u1", "d1", "1", true)), runtime: runtime{sandboxes: sandbox},
			want: "still has the previous version", evidence: kubelet.SourcePodsEndpoint},
		{name: "the same content of an earlier attempt runs", pods: kubelettest.PodList(podOf("u1", "d2", "1", true)), runtime: runtime{sandboxes: sandbox},
			want: "still has the previous version", evidence: kubelet.SourcePodsEndpoint},
		{name: "it waits for its predecessor", pods: kubelettest.PodList(pending), want: "is Pending", evidence: kubelet.SourcePodsEndpoint},
		{name: "its predecessor's sandbox is still there", pods: kubelettest.PodList(podOf("u2", "d2", "2", true)),
			runtime: runtime{sandboxes: append(sandbox, sandboxOf("u1", "d1", "1"))}, want: "1 from a previous version", evidence: kubelet.SourcePodsEndpoint},
		{name: "it has no sandbox", pods: kubelettest.PodList(podOf("u2", "d2", "2", true)), want: "0 current sandboxes", evidence: kubelet.SourcePodsEndpoint},
		{name: "the kubelet rejects the file", pods: kubelettest.PodList(), deadline: 6 * time.Second, want: "did not accept the manifest", evidence: kubelet.SourcePodsEndpoint},
		{name: "what its API server believes is no evidence", pods: kubelettest.PodList(mirrorOf(podOf("u2", "d2", "2", true))), deadline: 6 * time.Second,
			runtime: runtime{sandboxes: sandbox}, want: "did not accept the manifest", evidence: kubelet.SourcePodsEndpoint},
		{name: "403: the runtime has to do", pods: refuse(http.StatusForbidden), runtime: runtime{sandboxes: sandbox, containers: running}, evidence: kubelet.SourceRuntime},
		{name: "500: the runtime has to do", pods: refuse(http.StatusInternalServerError), runtime: runtime{sandboxes: sandbox}, want: "has not been created yet", evidence: kubelet.SourceRuntime},
		{name: "it hangs: the runtime has to do", pods: hang, hangs: true, runtime: runtime{sandboxes: sandbox, containers: running}, evidence: kubelet.SourceRuntime},
		{name: "another answer is no list of no Pods", pods: func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("{}")) }, //nolint:errcheck // the test sees it
			runtime: runtime{sandboxes: sandbox, containers: running}, evidence: kubelet.SourceRuntime},
		{name: "no certificate: the runtime has to do", runtime: runtime{sandboxes: sandbox, containers: running}, evidence: kubelet.SourceRuntime},
		{name: "no certificate, and the probe fails", deadline: 8 * time.Second, runtime: runtime{sandboxes: sandbox, containers: running},
			probe: `, "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": 1}}`, want: "connection refused", evidence: kubelet.SourceRuntime},
		{name: "no certificate, and it has not started", deadline: 8 * time.Second, runtime: runtime{sandboxes: sandbox, containers: running},
			probe: `, "startupProbe": {"tcpSocket": {"host": "127.0.0.1", "port": 1}}`, want: "startup probe has failed", evidence: kubelet.SourceRuntime},
		{name: "no certificate, and an earlier attempt runs", runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "1")}, containers: running},
			want: "the previous version is still running", evidence: kubelet.SourceRuntime},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			config := Config{Deadline: max(c.deadline, 2*time.Second), Soak: time.Second / 2, FileCheckFrequency: time.Nanosecond}
			if c.want == "" {
				config.Deadline = long
			}
			if c.pods != nil {
				config.KubeletAPI = podsServer(t, kubelettest.NewAuthority(t), c.pods)
			}
			n := newTestNode(t, nil, &c.runtime, config)
			if c.hangs {
				n.client.PollTimeout = kubelet.DefaultPollTimeout
			}
			err := n.Wait(t.Context(), DesiredState{Running: wanted(t, c.probe)})
			var unhealthy *UnhealthyError
			if c.want == "" && err != nil || c.want != "" && (!errors.As(err, &unhealthy) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if n.Evidence() != c.evidence.String() {
				t.Errorf("it rested on %q, not on %q", n.Evidence(), c.evidence)
			}
		})
	}
}

func TestTheKubeletsCertificateIsVerifiedWhereAnAuthorityIsNamed(t *testing.T) {
	a := kubelettest.NewAuthority(t)
	api := podsServer(t, a, kubelettest.PodList(podOf("u2", "d2", "2", true)))
	api.CertificateAuthority = kubelettest.NewAuthority(t).File("ca") // somebody else's
	var told []string
	n := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api, Alert: func(message string) { told = append(told, message) }})
	for range 2 {
		if _, err := n.client.PollPods(t.Context()); err == nil {
			t.Error("an impostor was believed")
		}
	}
	if len(told) != 1 || !strings.Contains(told[0], "certificate") {
		t.Errorf("told %q", told)
	}
	api.CertificateAuthority = a.File("ca")
	n = newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api})
	if pods, err := n.client.PollPods(t.Context()); err != nil || len(pods) != 1 {
		t.Errorf("%d Pods, %v", len(pods), err)
	}
}

// What Go says of such a certificate ends with the time.
func TestAnExpiredCertificateIsToldOnce(t *testing.T) {
	t.Parallel()
	a := kubelettest.NewAuthority(t)
	api := podsServerNamed(t, a, kubelettest.PodList(), x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(-time.Minute)})
	api.CertificateAuthority = a.File("ca")
	var told []string
	n := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api, Alert: func(message string) { told = append(told, message) }})
	for range 2 {
		if _, err := n.client.PollPods(t.Context()); err == nil || !strings.Contains(err.Error(), "expired") {
			t.Errorf("%v", err)
		}
		time.Sleep(1100 * time.Millisecond)
	}
	if len(told) != 1 {
		t.Errorf("told %q", told)
	}
}

func TestThatAPodHasEndedIsNotConcludedFromAListOfWhatShouldRun(t *testing.T) {
	var replaced atomic.Bool
	before, after := kubelettest.PodList(podOf("u2", "d2", "2", true)), kubelettest.PodList()
	api := podsServer(t, kubelettest.NewAuthority(t), func(w http.ResponseWriter, r *http.Request) {
		if replaced.Load() {
			after(w, r)
			return
		}
		before(w, r)
	})
	n := newTestNode(t, nil, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, Config{KubeletAPI: api})
	ctx, cancel := context.WithTimeout(t.Context(), 2*CleanupDelay)
	defer cancel()
	ended, err := n.ReplaceAndAwaitTermination(ctx, wanted(t, "")[0], func() error { replaced.Store(true); return nil })
	if ended || err != nil || !replaced.Load() {
		t.Errorf("ended %v, %v, written %v", ended, err, replaced.Load())
	}
}
