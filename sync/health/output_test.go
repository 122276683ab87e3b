package health

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health/probe"
)

func TestWithOutput_IsPrivateIfThePodMountsHostPaths(t *testing.T) {
	const output = "secret: aHVudGVyMg=="
	n := newNode(Config{})
	terminated := func(restarts int) func(*corev1.Pod) error {
		return func(pod *corev1.Pod) error {
			pod.Status.Phase = corev1.PodRunning
			state := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 1, Message: output}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", State: state, RestartCount: int32(restarts)}} //nolint:gosec // It is small.
			return n.checkPodStatus(pod, &restartTracker{baseline: map[string]int32{"/app": 0}})
		}
	}
	for name, fail := range map[string]func(*corev1.Pod) error{
		"a crash loop": terminated(5),
		"one crash":    terminated(0),
		"a probe": func(pod *corev1.Pod) error {
			return withProbeOutput(&probe.FailureError{Reason: "exited with code 1", Output: output}, pod)
		},
	} {
		for _, mountsHostPath := range []bool{false, true} {
			pod := &corev1.Pod{}
			if mountsHostPath {
				pod.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/a"}}}}
			}
			problem := fail(pod)
			_, err := newEvaluator(Config{}, DesiredState{}, time.Now()).evaluate(0, problem, time.Now())
			unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err)
			if !isUnhealthy || strings.Contains(unhealthy.Reason, output) == mountsHostPath || (unhealthy.Output == output) != mountsHostPath {
				t.Errorf("%s, with a host path: %t; result = %#v", name, mountsHostPath, err)
			}
			summary := summarizeError(problem)
			if mountsHostPath {
				summary += n.readOutput(t.Context(), PodReport{}, problem)
			}
			if strings.Count(summary, output) != 1 {
				t.Errorf("%s, with a host path: %t; the report shows %q", name, mountsHostPath, summary)
			}
		}
	}
}

func TestNode_KeepsTheLogOfAnExitedContainerPrivate(t *testing.T) {
	t.Parallel()
	logPath := filepath.Join(t.TempDir(), "0.log")
	const log = "2026-01-01T00:00:00Z stderr F starting\n2026-01-01T00:00:01Z stderr F Error: the token hunter2 is invalid\n"
	if err := os.WriteFile(logPath, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	crashed := podOf("u2", "d2", "2", false)
	crashed.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "etcd", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 1}},
	}}
	for name, k := range map[string]*fakeKubelet{"from the kubelet": {pods: []*corev1.Pod{crashed}}, "from the runtime": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: []*criv1.Container{containerOf("c0", "e", ended)}, logPath: logPath}
			n := ignoreReportTimeouts(newTestNode(t, k, r, Config{}))
			n.limits.maxCrashes = 1
			// The Pod mounts nothing, but its log may quote the environment.
			err := n.Wait(t.Context(), DesiredState{Running: wanted(t, ""), Timeout: time.Minute})
			unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err)
			if !isUnhealthy || unhealthy.Output != "the token hunter2 is invalid" || strings.Contains(unhealthy.Reason, "hunter2") {
				t.Errorf("Wait() = %#v, want the program's error only in Output", err)
			}
			report, err := n.Report(t.Context(), wanted(t, ""))
			if err != nil || report.Pods[0].Output != "the token hunter2 is invalid" || strings.Contains(report.Pods[0].Reason, "hunter2") {
				t.Errorf("Report() = %+v, %v, want the program's error only in Output", report, err)
			}
			defer n.Close() //nolint:errcheck // The test is over.
			observations, err := n.ObservePods(t.Context(), wanted(t, ""))
			if err != nil || observations[0].Problem == "" || strings.Contains(observations[0].Problem, "hunter2") {
				t.Errorf("ObservePods() = %+v, %v, want a problem that can be published", observations, err)
			}
		})
	}
}

func TestNode_ShowsTheCrashOfAPodThatIsReadyAgain(t *testing.T) {
	t.Parallel()
	logPath := filepath.Join(t.TempDir(), "0.log")
	if err := os.WriteFile(logPath, []byte("2026-01-01T00:00:01Z stderr F Error: hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		code                int32
		exitAge, sandboxAge time.Duration
		isShown             bool
	}{
		"a recent crash":            {1, time.Minute, time.Hour, true},
		"an old crash":              {1, 2 * CrashWindow, time.Hour, false},
		"a finished init container": {0, time.Minute, time.Hour, false},
		"a reboot":                  {255, time.Minute, time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pod := podOf("u2", "d2", "2", true)
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "etcd", Ready: true, RestartCount: 2}}
			sandbox := sandboxOf("u2", "d2", "2")
			sandbox.CreatedAt = time.Now().Add(-c.sandboxAge).UnixNano()
			r := &runtime{sandboxes: []*criv1.PodSandbox{sandbox}, containers: []*criv1.Container{containerOf("c1", "e", ended)},
				logPath: logPath, exitCode: c.code, finishedAt: time.Now().Add(-c.exitAge).UnixNano()}
			n := ignoreReportTimeouts(newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{pod}}, r, Config{}))

			report, err := n.Report(t.Context(), wanted(t, ""))
			if err != nil || !report.Pods[0].Ready || (report.Pods[0].Output == "hunter2") != c.isShown {
				t.Errorf("Report() = %+v, %v", report, err)
			}
			cannotLead := func(context.Context, bool, func(render.Manifest) int32) (bool, error) {
				return false, &UnhealthyError{Reason: "it cannot lead"}
			}
			err = n.Wait(t.Context(), DesiredState{Running: wanted(t, ""), CheckCluster: cannotLead})
			unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err)
			if !isUnhealthy || unhealthy.Reason != "it cannot lead" || strings.HasSuffix(unhealthy.Output, "etcd: hunter2") != c.isShown {
				t.Errorf("Wait() = %#v", err)
			}
		})
	}
}
