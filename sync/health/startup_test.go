package health

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

func TestEvaluator_AllowsTheTimeOfTheStartupProbe(t *testing.T) {
	for name, c := range map[string]struct {
		program  string
		failures int32
		// startedAfter is when the container passes its probe. It never becomes ready.
		startedAfter time.Duration
		desired      DesiredState
		want         time.Duration
	}{
		"a long probe":     {"kube-apiserver", 24, time.Hour, DesiredState{}, 4 * time.Minute},
		"a short probe":    {"kube-apiserver", 3, time.Hour, DesiredState{}, 2 * time.Minute},
		"an endless probe": {"etcd", math.MaxInt32, time.Hour, DesiredState{}, 15 * time.Minute},
		"a quick start":    {"etcd", 24, 10 * time.Second, DesiredState{}, 2 * time.Minute},
		"another Pod":      {"web", 24, time.Hour, DesiredState{}, 2 * time.Minute},
		"a rollback":       {"etcd", 24, time.Hour, DesiredState{Timeout: time.Minute, AwaitsStartup: true}, 4 * time.Minute},
	} {
		container := corev1.Container{Name: c.program, Command: []string{c.program}, StartupProbe: &corev1.Probe{FailureThreshold: c.failures}}
		manifest := render.Manifest{Pod: &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}}
		start := time.Now()
		e := newEvaluator(Config{Deadline: 2 * time.Minute}, c.desired, start)
		var elapsed time.Duration
		for isDone := false; !isDone && elapsed < time.Hour; {
			elapsed += time.Second
			var o observer
			if elapsed < c.startedAfter {
				o.noteStarting(manifest, c.program)
			}
			e.allowStartup(o.startupAllowance, c.desired)
			isDone, _ = e.evaluate(0, errors.New("not ready"), start.Add(elapsed)) // It can only fail.
		}
		if elapsed != c.want {
			t.Errorf("%s: the check ends after %s, want %s", name, elapsed, c.want)
		}
	}
}

func TestObserver_AllowsTheBackoffOfAClientOfTheAPIServer(t *testing.T) {
	for name, test := range map[string]struct {
		program                string
		before, now            int32
		isEarlierWaveUnhealthy bool
		want                   time.Duration
	}{
		"a scheduler waits for its delay":          {program: "kube-scheduler", before: 5, now: 5, want: 220 * time.Second},
		"the delay has a limit":                    {program: "kube-controller-manager", before: 9, now: 9, want: 6 * time.Minute},
		"a first crash has no delay":               {program: "kube-scheduler"},
		"a crash after the restart counts":         {program: "kube-scheduler", before: 5, now: 6},
		"an API server gets no more time":          {program: "kube-apiserver", before: 5, now: 5},
		"it delays no rollback of an earlier wave": {program: "kube-scheduler", before: 5, now: 5, isEarlierWaveUnhealthy: true},
	} {
		for _, source := range []string{"kubelet", "runtime"} {
			t.Run(name+" in the status of the "+source, func(t *testing.T) {
				pod := podOf("u1", "d2", "2", false)
				pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
					Name: "etcd", RestartCount: test.now, State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}},
				}}
				exited := containerOf(fmt.Sprint("c", test.now), "e", criv1.ContainerState_CONTAINER_EXITED)
				n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{pod}}, &runtime{containers: []*criv1.Container{exited}}, Config{})
				manifest := wanted(t, fmt.Sprintf(`, "command": [%q]`, test.program))[0]
				o := n.newObserver(t.Context())
				defer o.stop()
				o.tracker.countRestarts(pod.UID, "etcd", test.before)
				o.tracker.ignoreRestarts = test.isEarlierWaveUnhealthy
				var err error
				if source == "kubelet" {
					until(t, "the watch has the Pod", func() bool { pods, _ := o.watch.PodsByName("kube-system", "etcd-n"); return len(pods) > 0 })
					_, err = n.checkPodViaKubelet(t.Context(), o, manifest)
				} else {
					_, err = n.checkSandbox(t.Context(), o, manifest, sandboxOf("u1", "d2", "2"))
				}
				if err == nil || o.startupAllowance != test.want {
					t.Errorf("got the allowance %s and the problem %v, want %s and a problem", o.startupAllowance, err, test.want)
				}
			})
		}
	}
}

func TestNode_DelaysNoStepOfARollbackForABackoff(t *testing.T) {
	pod := podOf("u2", "d2", "2", false)
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "etcd", RestartCount: 9, State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}},
	}}
	n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{pod}}, &runtime{}, Config{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // The backoff would take six minutes.
	defer cancel()
	err := n.Wait(ctx, DesiredState{Running: wanted(t, `, "command": ["kube-scheduler"]`), Timeout: 10 * time.Second, AwaitsStartup: true})
	if !errors.As(err, new(*UnhealthyError)) {
		t.Errorf("got the error %v, want the end of the check at its own timeout", err)
	}
}
