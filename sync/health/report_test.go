package health

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

var sandboxTime, podTime = time.Unix(1_700_000_000, 0), time.Unix(1_700_000_005, 0)

func startedAt(sandbox *criv1.PodSandbox, at time.Time) *criv1.PodSandbox {
	sandbox.CreatedAt = at.UnixNano()
	return sandbox
}

// hung is a server that takes connections and never says anything.
func hung(t *testing.T) string {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(testutil.NeverRespond))
	t.Cleanup(server.Close)
	return server.URL
}

// slow are the limits of a report in which somebody hangs, wide enough for those who do not. Where nobody hangs none counts.
var slow = limits{reportTimeout: 6 * time.Second, syncTimeout: 4 * time.Second, reportStepTimeout: 4 * time.Second}

func TestWhatRunsNow(t *testing.T) {
	t.Parallel()
	etcd := wanted(t, "")
	etcd[0].Digest = "d2"
	edited := wanted(t, "")
	edited[0].Digest = "d4"
	probed := func(probe string) render.Manifests {
		set := wanted(t, probe)
		set[0].Digest = "d2"
		return set
	}
	found := render.Manifests{adopted(t, "found", "")}
	found[0].Digest = "f"
	server := render.Manifests{adopted(t, "kube-apiserver", "kube-apiserver")}
	server[0].Digest = "s"
	unhealthy, _ := apiServerThat(t, http.StatusInternalServerError)
	well, _ := apiServerThat(t, http.StatusForbidden)

	ready := podOf("u2", "d2", "2", true)
	ready.Status.StartTime = &metav1.Time{Time: podTime}
	ready.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "etcd", Ready: true, RestartCount: 3}}
	waiting := podOf("u2", "d2", "2", false)
	waiting.Status = corev1.PodStatus{Phase: corev1.PodPending}
	crashing := podOf("u2", "d2", "2", false)
	crashing.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "etcd", RestartCount: 7,
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 1, Message: "flag\x1b[31m\nnot known"}}}}
	own := startedAt(sandboxOf("u2", "d2", "2"), sandboxTime)
	before := startedAt(sandboxOf("u1", "d1", "1"), sandboxTime.Add(-time.Hour))
	running := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "etcd"},
		Annotations: map[string]string{kubelet.AnnotationRestartCount: "2"}}}
	runs := PodReport{Owned: true, DesiredDigest: "d2", RunningDigest: "d2", UID: "u2", Ready: true, Known: true, Since: sandboxTime, Restarts: 3, Evidence: kubelet.SourcePodsAPI.String()}
	with := func(change func(*PodReport)) PodReport {
		report := runs
		change(&report)
		return report
	}
	for _, c := range []struct {
		name      string
		set       render.Manifests // nil: etcd
		kubelet   *fakeKubelet
		pods      http.HandlerFunc // the kubelet's /pods; nil: it is not asked
		runtime   runtime
		healthz   string
		apiServer string
		want      PodReport     // its Why and Note are parts
		witnesses string        // which of kubelet, runtime, API server are unhealthy
		prompt    bool          // nobody is waited for
		leaves    time.Duration // to a runtime that hangs, of the time for all; 0: what one question has
	}{
		{name: "what is wanted", kubelet: &fakeKubelet{pods: []*corev1.Pod{ready}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own}}, want: runs, prompt: true},
		{name: "nothing", kubelet: &fakeKubelet{}, want: PodReport{Owned: true, DesiredDigest: "d2", Known: true, Reason: "is unknown to the kubelet", Evidence: kubelet.SourcePodsAPI.String()}, prompt: true},
		{name: "what was there before", kubelet: &fakeKubelet{pods: []*corev1.Pod{podOf("u1", "d1", "1", true)}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{before}}, prompt: true,
			want: PodReport{Owned: true, DesiredDigest: "d2", RunningDigest: "d1", UID: "u1", Known: true, Reason: "still has the previous version", Since: sandboxTime.Add(-time.Hour), Evidence: kubelet.SourcePodsAPI.String()}},
		{name: "what was there before, and what is wanted waits", kubelet: &fakeKubelet{pods: []*corev1.Pod{podOf("u1", "d1", "1", true)}, hidden: []*corev1.Pod{waiting}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{before}}, prompt: true,
			want: PodReport{Owned: true, DesiredDigest: "d2", RunningDigest: "d1", UID: "u1", Known: true, Reason: "is waiting for its predecessor to terminate", Since: sandboxTime.Add(-time.Hour), Evidence: kubelet.SourcePodsAPI.String()}},
		{name: "both", kubelet: &fakeKubelet{pods: []*corev1.Pod{ready}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own, before}}, prompt: true,
			want: with(func(p *PodReport) { p.Ready, p.Reason = false, "1 from a previous version" })},
		{name: "it crashes, and its words are tamed", kubelet: &fakeKubelet{pods: []*corev1.Pod{crashing}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own}}, prompt: true,
			want: with(func(p *PodReport) {
				p.Ready, p.Restarts, p.Reason = false, 7, "restarted 7 times: Error, exit code 1: flag[31m not known"
			})},
		{name: "edited by hand", set: edited, kubelet: &fakeKubelet{pods: []*corev1.Pod{ready}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own}}, prompt: true,
			want: with(func(p *PodReport) { p.DesiredDigest, p.Note = "d4", "edited since perch wrote it" })},
		{name: "found in place", set: found, kubelet: &fakeKubelet{pods: []*corev1.Pod{named(podOf("u3", "", "", true), "found")}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{startedAt(sandboxNamed("found", "u3", "", ""), sandboxTime)}}, prompt: true,
			want: PodReport{DesiredDigest: "f", UID: "u3", Ready: true, Known: true, Since: sandboxTime, Evidence: kubelet.SourcePodsAPI.String(), Note: "by its UID"}},
		{name: "found in place, and what runs has another UID", set: found, kubelet: &fakeKubelet{pods: []*corev1.Pod{named(podOf("u3", "", "", true), "found")}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{startedAt(sandboxNamed("found", "u0", "", ""), sandboxTime)}}, prompt: true,
			want: PodReport{DesiredDigest: "f", UID: "u0", Known: true, Since: sandboxTime, Evidence: kubelet.SourcePodsAPI.String(), Reason: "0 current sandboxes", Note: "no perch/digest to compare"}},
		{name: "found in place, by the runtime", set: found, runtime: runtime{sandboxes: []*criv1.PodSandbox{startedAt(sandboxNamed("found", "u3", "", ""), sandboxTime)},
			containers: []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "main"}}}}, prompt: true,
			want: PodReport{DesiredDigest: "f", UID: "u3", Ready: true, Known: true, Since: sandboxTime, Evidence: kubelet.SourceRuntime.String(), Note: "matched by name only"}},
		{name: "by /pods", pods: kubelettest.PodList(ready), runtime: runtime{sandboxes: []*criv1.PodSandbox{own}}, want: with(func(p *PodReport) { p.Evidence = kubelet.SourcePodsEndpoint.String() }), prompt: true},
		{name: "by the runtime", runtime: runtime{sandboxes: []*criv1.PodSandbox{own}, containers: running}, prompt: true,
			want: with(func(p *PodReport) { p.Evidence, p.Restarts = kubelet.SourceRuntime.String(), 2 })},
		{name: "by the runtime, while the kubelet has not reached its API server", kubelet: &fakeKubelet{shut: true}, runtime: runtime{sandboxes: []*criv1.PodSandbox{before}}, prompt: true,
			want: PodReport{Owned: true, DesiredDigest: "d2", RunningDigest: "d1", UID: "u1", Known: true, Reason: "has not reached its API server", Since: sandboxTime.Add(-time.Hour), Evidence: kubelet.SourceRuntime.String()}},
		{name: "by the runtime, once its probe has a result", set: probed(`, "readinessProbe": {"exec": {"command": ["c"]}, "successThreshold": 5}`), prompt: true,
			runtime: runtime{sandboxes: []*criv1.PodSandbox{own}, containers: running, executed: make(chan []string, 10)},
			want:    with(func(p *PodReport) { p.Evidence, p.Restarts = kubelet.SourceRuntime.String(), 2 })},
		{name: "by the runtime: its probe fails", set: probed(`, "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": 1}}`), prompt: true,
			runtime: runtime{sandboxes: []*criv1.PodSandbox{own}, containers: running},
			want: with(func(p *PodReport) {
				p.Evidence, p.Restarts, p.Ready, p.Reason = kubelet.SourceRuntime.String(), 2, false, "connection refused"
			})},
		{name: "by the runtime: its probe is not due yet", set: probed(`, "readinessProbe": {"initialDelaySeconds": 3600, "tcpSocket": {"port": 1}}`),
			runtime: runtime{sandboxes: []*criv1.PodSandbox{own}, containers: []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING,
				CreatedAt: time.Now().UnixNano(), Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}}},
			want: with(func(p *PodReport) {
				p.Evidence, p.Restarts, p.Ready, p.Known, p.Reason = kubelet.SourceRuntime.String(), 0, false, false, "no result yet"
			})},
		{name: "no kubelet", kubelet: &fakeKubelet{hangs: true}, healthz: "http://127.0.0.1:1/healthz", runtime: runtime{sandboxes: []*criv1.PodSandbox{own}, containers: running}, witnesses: "kubelet", prompt: true,
			want: with(func(p *PodReport) {
				p.Ready, p.Known, p.Restarts, p.Evidence, p.Reason = false, false, 2, "", "the kubelet is unreachable"
			})},
		{name: "a kubelet that hangs, and all else", kubelet: &fakeKubelet{hangs: true}, healthz: "hung", runtime: runtime{dead: true}, apiServer: "hung", witnesses: "kubelet runtime API server",
			leaves: slow.reportTimeout - slow.reportStepTimeout, want: PodReport{Owned: true, DesiredDigest: "d2", Reason: "the kubelet is unreachable"}},
		{name: "a kubelet that does not send its Pods", kubelet: &fakeKubelet{hangs: true}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own}},
			want: with(func(p *PodReport) {
				p.Ready, p.Known, p.Restarts, p.Evidence, p.Reason = false, false, 0, "", "has not sent its Pods yet"
			})},
		{name: "a /pods that hangs leaves the runtime its time", pods: testutil.NeverRespond,
			runtime: runtime{sandboxes: []*criv1.PodSandbox{own}, containers: running}, want: with(func(p *PodReport) { p.Evidence, p.Restarts = kubelet.SourceRuntime.String(), 2 })},
		{name: "a runtime that hangs", kubelet: &fakeKubelet{pods: []*corev1.Pod{ready}}, runtime: runtime{dead: true}, witnesses: "runtime",
			want: with(func(p *PodReport) {
				p.Ready, p.Known, p.Since, p.Reason = false, false, podTime, "the container runtime is unreachable"
			})},
		{name: "a runtime that hangs, and only it can be asked", runtime: runtime{dead: true}, witnesses: "runtime",
			want: PodReport{Owned: true, DesiredDigest: "d2", Reason: "the container runtime is unreachable", Evidence: kubelet.SourceRuntime.String()}},
		{name: "the API server's Pod, which is not ready by its own account", set: server, kubelet: &fakeKubelet{pods: []*corev1.Pod{named(podOf("u4", "", "", true), "kube-apiserver")}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{startedAt(sandboxNamed("kube-apiserver", "u4", "", ""), sandboxTime)}}, apiServer: unhealthy, witnesses: "API server", prompt: true,
			want: PodReport{DesiredDigest: "s", UID: "u4", Known: true, Since: sandboxTime, Evidence: kubelet.SourcePodsAPI.String(), Reason: "API server is not ready", Note: "no perch/digest"}},
		{name: "an API server elsewhere that hangs is no Pod's fault", kubelet: &fakeKubelet{pods: []*corev1.Pod{ready}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own}},
			apiServer: "hung", want: runs, witnesses: "API server"},
		{name: "an API server that lets nobody in is ready", kubelet: &fakeKubelet{pods: []*corev1.Pod{ready}}, runtime: runtime{sandboxes: []*criv1.PodSandbox{own}},
			apiServer: well, want: runs, prompt: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			config := Config{Healthz: c.healthz, APIServer: c.apiServer, Heartbeat: func() { t.Error("a report is no sign of life") }}
			for _, url := range []*string{&config.Healthz, &config.APIServer} {
				if *url == "hung" {
					*url = hung(t)
				}
			}
			if c.pods != nil {
				config.KubeletAPI = podsServer(t, kubelettest.NewAuthority(t), c.pods)
			}
			if c.set == nil {
				c.set = etcd
			}
			if c.leaves == 0 {
				c.leaves = slow.reportStepTimeout
			}
			c.runtime.left = func(left time.Duration) {
				if left > c.leaves {
					t.Errorf("a runtime that hangs has %s, more than %s", left, c.leaves)
				}
			}
			n := newTestNode(t, c.kubelet, &c.runtime, config)
			n.client.PollTimeout = kubelet.DefaultPollTimeout
			if n.limits.reportTimeout, n.limits.syncTimeout, n.limits.reportStepTimeout = slow.reportTimeout, slow.syncTimeout, slow.reportStepTimeout; c.prompt {
				n.client.PollTimeout = 2 * long
				n.limits = limits{maxCrashes: 3, reportTimeout: 2 * long, syncTimeout: 2 * long, reportStepTimeout: 15 * time.Second}
			} else if c.pods != nil {
				// Only the poll's own timeout may end the wait. A busy machine can delay its start past any short limit.
				n.limits.reportTimeout, n.limits.syncTimeout, n.limits.reportStepTimeout = 2*long, 2*long, 2*long
			}
			ctx, cancel := context.WithTimeout(t.Context(), long)
			defer cancel()
			report, err := n.Report(ctx, c.set)
			if err != nil || len(report.Pods) != 1 {
				t.Fatalf("%+v, %v", report, err)
			}
			got := report.Pods[0]
			if part := c.want.Reason; !strings.Contains(got.Reason, part) || part == "" && got.Reason != "" {
				t.Errorf("why: %q, want %q", got.Reason, part)
			}
			if part := c.want.Note; !strings.Contains(got.Note, part) || part == "" && got.Note != "" {
				t.Errorf("note: %q, want %q", got.Note, part)
			}
			c.want.File, c.want.Pod, c.want.Wave = c.set[0].File, c.set[0].String(), c.set[0].Wave()
			c.want.Reason, c.want.Note = got.Reason, got.Note
			if got.Since.Equal(c.want.Since) {
				got.Since = c.want.Since
			}
			if got != c.want {
				t.Errorf("got  %+v,\nwant %+v", got, c.want)
			}
			if got := unwell(report); got != c.witnesses {
				t.Errorf("not healthy: %q, want %q", got, c.witnesses)
			}
			if (report.APIServer == nil) != (c.apiServer == "") || report.Evidence != got.Evidence {
				t.Errorf("%+v", report)
			}
			if n.Evidence() != "" {
				t.Errorf("it passes for a result, by %q", n.Evidence())
			}
		})
	}
}

// unwell names those who are unhealthy; each has to say why then, and only then.
func unwell(report Report) string {
	witnesses := map[string]*EndpointStatus{"kubelet": &report.Kubelet, "runtime": &report.Runtime, "API server": report.APIServer}
	var names []string
	for _, name := range []string{"kubelet", "runtime", "API server"} {
		witness := witnesses[name]
		if witness == nil {
			continue
		}
		if witness.Healthy == (witness.Reason != "") || witness.Address == "" {
			names = append(names, "a contradiction of")
		}
		if !witness.Healthy {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func TestALookThatIsBrokenOffSpoilsNoReport(t *testing.T) {
	t.Parallel()
	var questions atomic.Int32
	over := make(chan struct{})
	r := &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")},
		containers: []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, CreatedAt: time.Now().UnixNano(), Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}},
		asked: func(string) {
			if questions.Add(1) > 10 { // which are some looks
				<-over
			}
		}}
	n := newTestNode(t, nil, r, Config{})
	n.limits.reportTimeout, n.limits.reportStepTimeout = slow.reportTimeout, slow.reportTimeout
	report, err := n.Report(t.Context(), wanted(t, `, "readinessProbe": {"initialDelaySeconds": 3600, "tcpSocket": {"port": 1}}`))
	close(over)
	if err != nil || !strings.Contains(report.Pods[0].Reason, "no result yet") || report.Pods[0].RunningDigest != "d2" {
		t.Errorf("%+v, %v", report, err)
	}
	if questions.Load() <= 10 {
		t.Logf("after %d questions, none of which was broken off", questions.Load())
	}
}

func TestAReportThatNobodyWaitsForAnyMoreIsNone(t *testing.T) {
	n := newTestNode(t, &fakeKubelet{hangs: true}, &runtime{}, Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if report, err := n.Report(ctx, wanted(t, "")); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestAReportIsThereForProgramsToo(t *testing.T) {
	n := newTestNode(t, &fakeKubelet{}, &runtime{}, Config{})
	report, err := n.Report(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	report.Kubelet.Address, report.Runtime.Address = "k", "r"
	text, err := json.Marshal(report)
	want := `{"kubelet":{"address":"k","well":true},"runtime":{"address":"r","well":true},"pods":[]}`
	if err != nil || string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
	text, err = json.Marshal(PodReport{File: "f", Known: true})
	want = `{"file":"f","pod":"","wave":0,"owned":false,"wanted":"","ready":false,"known":true,"restarts":0}`
	if err != nil || string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
}

func TestDefaultLimits_LeaveTimeAfterAPoll(t *testing.T) {
	if l := defaultLimits; l.syncTimeout <= kubelet.DefaultPollTimeout || l.reportTimeout <= l.syncTimeout {
		t.Errorf("a poll has %s, the wait for it %s and a report %s; want them to increase", kubelet.DefaultPollTimeout, l.syncTimeout, l.reportTimeout)
	}
}
