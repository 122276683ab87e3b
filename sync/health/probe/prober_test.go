package probe

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
)

func execProbe(change func(*corev1.Probe)) *corev1.Probe {
	spec := &corev1.Probe{ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"check"}}}}
	if change != nil {
		change(spec)
	}
	return spec
}

// script answers each run of a command with the next letter: s succeeds, f fails, e cannot be run; the last one stays.
func script(letters string) func(context.Context, []string, time.Duration) (int32, string, error) {
	return func(context.Context, []string, time.Duration) (int32, string, error) {
		letter := letters[0]
		if len(letters) > 1 {
			letters = letters[1:]
		}
		switch letter {
		case 's':
			return 0, "", nil
		case 'f':
			return 1, "not yet", nil
		default:
			return 0, "", errors.New("no such container")
		}
	}
}

// The question is put at every half second past; a story is one letter a question: r ready, a dot not.
func TestThresholdsAndPeriodsAreTheContainersOwn(t *testing.T) {
	everySecond := func(p *corev1.Probe) { p.PeriodSeconds = 1 }
	for _, c := range []struct {
		name               string
		startup, readiness *corev1.Probe
		script             string
		created            time.Duration // before the first question
		hasty              bool
		want               string
	}{
		{name: "one success makes it ready", readiness: execProbe(everySecond), script: "s", want: "rrr"},
		{name: "by default it is asked every ten seconds", readiness: execProbe(nil), script: "fs", want: "..........rr"},
		{name: "as many successes as are asked for, in a row", script: "ssfsss",
			readiness: execProbe(func(p *corev1.Probe) { everySecond(p); p.SuccessThreshold = 3 }), want: ".....rr"},
		{name: "a ready one stays so for two failures, and not for three", readiness: execProbe(everySecond), script: "sffsfff", want: "rrrrrr.."},
		{name: "as few failures as are allowed", script: "sfs",
			readiness: execProbe(func(p *corev1.Probe) { everySecond(p); p.FailureThreshold = 1 }), want: "r.rr"},
		{name: "what cannot be run counts neither way", script: "sffeeefs", readiness: execProbe(everySecond), want: "rrrrrr.rr"},
		{name: "not before its delay is over", script: "s", readiness: execProbe(func(p *corev1.Probe) { p.InitialDelaySeconds = 3 }), want: "...rr"},
		{name: "the delay counts from the container's creation", script: "s", created: 2 * time.Second,
			readiness: execProbe(func(p *corev1.Probe) { p.InitialDelaySeconds = 3 }), want: ".rr"},
		{name: "one without a readiness probe is ready once it has started", startup: execProbe(everySecond), script: "ffs", want: "..rr"},
		{name: "a start that takes long is no reason to give up", startup: execProbe(everySecond), script: "ffffffs", want: "......r"},
		{name: "readiness is not asked for before it has started", startup: execProbe(everySecond), readiness: execProbe(everySecond), script: "ffsfs", want: "...rr"},
		{name: "in haste one success is enough, and is tried for every second", hasty: true, script: "fs",
			readiness: execProbe(func(p *corev1.Probe) { p.SuccessThreshold = 5 }), want: ".rr"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := New(t.Context())
				defer p.Stop()
				p.FastMode = c.hasty
				target := Target{Key: "k", ID: "1", Created: time.Now().Add(-c.created), Exec: script(c.script),
					Container: &corev1.Container{StartupProbe: c.startup, ReadinessProbe: c.readiness}}
				if p.CheckReady(target) == nil {
					t.Error("ready before it was ever asked")
				}
				time.Sleep(time.Second / 2)
				got := ""
				for range c.want {
					synctest.Wait()
					if p.CheckReady(target) == nil {
						got += "r"
					} else {
						got += "."
					}
					time.Sleep(time.Second)
				}
				if got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		})
	}
}

func TestARestartedContainerBeginsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(t.Context())
		defer p.Stop()
		target := Target{Key: "k", ID: "1", Exec: script("s"), Container: &corev1.Container{ReadinessProbe: execProbe(nil)}}
		p.CheckReady(target) //nolint:errcheck // begins the probing
		synctest.Wait()
		if err := p.CheckReady(target); err != nil {
			t.Fatal(err)
		}
		target.ID, target.Exec = "2", script("f")
		p.CheckReady(target) //nolint:errcheck // begins the probing
		synctest.Wait()
		err := p.CheckReady(target)
		if failure, ok := errors.AsType[*FailureError](err); !ok || !strings.HasSuffix(err.Error(), "exited with code 1") || failure.Output != "not yet" {
			t.Errorf("%v", err)
		}
	})
}

func TestAProbeThatHangsHoldsUpNobodyAndEndsWithTheProber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(t.Context())
		hangs := Target{Key: "a", ID: "1", Container: &corev1.Container{ReadinessProbe: execProbe(nil)},
			Exec: func(ctx context.Context, _ []string, _ time.Duration) (int32, string, error) {
				<-ctx.Done()
				return 0, "", ctx.Err()
			}}
		well := Target{Key: "b", ID: "2", Container: hangs.Container, Exec: script("s")}
		for range 2 {
			p.CheckReady(hangs) //nolint:errcheck // begins the probing
			p.CheckReady(well)  //nolint:errcheck // begins the probing
			synctest.Wait()
		}
		if p.CheckReady(hangs) == nil || p.CheckReady(well) != nil {
			t.Errorf("the one that hangs: %v, the other: %v", p.CheckReady(hangs), p.CheckReady(well))
		}
		p.Stop()
	})
}

func TestWhatIsRunInAContainer(t *testing.T) {
	var got []string
	target := Target{Container: &corev1.Container{Env: []corev1.EnvVar{{Name: "PORT", Value: "80"}}},
		Exec: func(_ context.Context, command []string, timeout time.Duration) (int32, string, error) {
			got = append(command, timeout.String())
			return 0, "", context.DeadlineExceeded
		}}
	spec := execProbe(func(p *corev1.Probe) {
		p.TimeoutSeconds = 7
		p.Exec.Command = []string{"a$(PORT)b", "$$(PORT)", "$(NONE)$(PORT)", "$PORT", "$(PORT", "5$"}
	})
	err := runProbe(t.Context(), target, spec)
	if want := []string{"a80b", "$(PORT)", "$(NONE)80", "$PORT", "$(PORT", "5$", "7s"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	var unrun *notRunError
	if err == nil || errors.As(err, &unrun) || !strings.Contains(err.Error(), "timed out after 7s") {
		t.Errorf("%v: a command that takes too long is a failure", err)
	}
}
