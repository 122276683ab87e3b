package health

import (
	"errors"
	"math"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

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
