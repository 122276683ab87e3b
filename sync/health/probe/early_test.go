package probe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
)

func TestProber_PassesEarly(t *testing.T) {
	delayed := execProbe(func(p *corev1.Probe) { p.InitialDelaySeconds = 10 })
	// Each letter of want is one second, in which the container passes (p) or does not.
	for name, test := range map[string]struct {
		container corev1.Container
		script    string
		want      string
	}{
		"the delay and the period do not apply": {corev1.Container{StartupProbe: delayed}, "ffs", "..pp"},
		"the startup probe must keep passing":   {corev1.Container{StartupProbe: delayed}, "ssfs", "pp.p"},
		"a probe that cannot run does not pass": {corev1.Container{StartupProbe: delayed}, "se", "p.."},
		"the readiness probe must pass":         {corev1.Container{StartupProbe: delayed, ReadinessProbe: delayed}, "sfs", ".pp"},
		"the liveness probe must pass":          {corev1.Container{StartupProbe: delayed, LivenessProbe: delayed}, "sfs", ".pp"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				prober := New(t.Context())
				defer prober.Stop()
				target := Target{Key: "k", ID: "1", Created: time.Now(), Container: &test.container, Exec: script(test.script)}
				if prober.PassesEarly(target) {
					t.Error("the container passes before it was probed")
				}
				time.Sleep(time.Second / 2)
				got := ""
				for range test.want {
					got += map[bool]string{true: "p", false: "."}[prober.PassesEarly(target)]
					time.Sleep(time.Second)
				}
				if got != test.want {
					t.Errorf("got %s, want %s", got, test.want)
				}
			})
		})
	}
}

func TestProber_DiscardsAnEarlyResult(t *testing.T) {
	for name, test := range map[string]struct {
		act        func(*Prober, *Target)
		wantPassed bool
	}{
		"not while it is fresh":  {func(*Prober, *Target) { time.Sleep(maxEarlyAge - time.Second) }, true},
		"if the next run hangs":  {func(*Prober, *Target) { time.Sleep(maxEarlyAge + time.Second) }, false},
		"for the next container": {func(_ *Prober, target *Target) { target.ID = "2" }, false},
		"once it is stopped":     {func(p *Prober, target *Target) { p.StopEarly(target.Key) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				prober := New(t.Context())
				defer prober.Stop()
				start := time.Now()
				startup := execProbe(func(p *corev1.Probe) { p.InitialDelaySeconds = 10 })
				target := Target{Key: "k", ID: "1", Created: start, Container: &corev1.Container{StartupProbe: startup}}
				target.Exec = func(ctx context.Context, _ []string, _ time.Duration) (int32, string, error) {
					if time.Since(start) > 0 {
						<-ctx.Done()
					}
					return 0, "", ctx.Err()
				}
				prober.PassesEarly(target)
				synctest.Wait()
				test.act(prober, &target)
				if got := prober.PassesEarly(target); got != test.wantPassed {
					t.Errorf("PassesEarly() = %t, want %t", got, test.wantPassed)
				}
				if prober.CheckReady(target) == nil {
					t.Error("the container is ready before its startup probe is due")
				}
			})
		})
	}
}
