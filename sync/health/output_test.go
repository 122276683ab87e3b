package health

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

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
			if summary := summarizeError(problem); strings.Count(summary, output) != 1 {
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
			n := newTestNode(t, k, r, Config{})
			n.limits.maxCrashes = 1
			// The Pod mounts nothing, but its log may quote the environment.
			err := n.Wait(t.Context(), DesiredState{Running: wanted(t, ""), Timeout: time.Minute})
			unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err)
			if !isUnhealthy || unhealthy.Output != "the token hunter2 is invalid" || strings.Contains(unhealthy.Reason, "hunter2") {
				t.Errorf("Wait() = %#v, want the program's error only in Output", err)
			}
		})
	}
}
