package standin_test

import (
	"math/rand/v2"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/standin"
)

func pod(annotations map[string]string, command ...string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "p", Annotations: annotations},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i:1", Command: command}}},
	}
}

func TestWhichPodIsAStandIn(t *testing.T) {
	const standsInFor, until = "perch/stands-in-for", "perch/stands-in-until"
	for _, c := range []struct {
		name           string
		pod            *corev1.Pod
		is, untilReady bool
	}{
		{"no Pod", nil, false, false},
		{"a static Pod", pod(nil), false, false},
		{"a stand-in", pod(map[string]string{standsInFor: "app=a"}), true, false},
		{"one that can run beside the regular Pod", pod(map[string]string{standsInFor: "app=a", until: "ready"}), true, true},
		{"an API server, which always can", pod(map[string]string{standsInFor: "app=a"}, "kube-apiserver"), true, true},
		{"a selector that is none", pod(map[string]string{standsInFor: "app in a"}), false, false},
		{"a selector of everything", pod(map[string]string{standsInFor: " "}), false, false},
	} {
		rule, is := standin.RuleFor(c.pod)
		if is != c.is || rule.UntilReady != c.untilReady {
			t.Errorf("%s: is %v, until ready %v", c.name, is, rule.UntilReady)
		}
	}
	rule, _ := standin.RuleFor(pod(map[string]string{standsInFor: "app in (a, b), !old"}))
	for _, c := range []struct {
		namespace string
		labels    map[string]string
		want      bool
	}{
		{"kube-system", map[string]string{"app": "b"}, true},
		{"default", map[string]string{"app": "b"}, false},
		{"kube-system", map[string]string{"app": "b", "old": ""}, false},
		{"kube-system", nil, false},
	} {
		if got := rule.Matches(c.namespace, c.labels); got != c.want {
			t.Errorf("%s %v: %v", c.namespace, c.labels, got)
		}
	}
}

var (
	gone  = standin.Observation{APIServerDown: true}
	kept  = standin.Observation{Active: true}
	ready = standin.Observation{Active: true, Ready: true}
	alone = standin.Observation{} // the API server answers, and the regular Pod is not there
)

// Each step is a look 20 s after the last one.
func TestWhenAStandInStartsAndStops(t *testing.T) {
	type look struct {
		standin.Observation
		want standin.Action
	}
	for _, c := range []struct {
		name       string
		untilReady bool
		runs       bool
		looks      []look
	}{
		{"it starts after a minute without an API server", false, false,
			[]look{{gone, standin.ActionNone}, {gone, standin.ActionNone}, {gone, standin.ActionNone}, {gone, standin.ActionStart}}},
		{"an API server that restarts starts none", false, false,
			[]look{{gone, standin.ActionNone}, {gone, standin.ActionNone}, {gone, standin.ActionNone}, {alone, standin.ActionNone}, {gone, standin.ActionNone}, {gone, standin.ActionNone}}},
		{"a regular Pod that runs keeps it back", false, false,
			[]look{{gone, standin.ActionNone}, {gone, standin.ActionNone}, {gone, standin.ActionNone}, {kept, standin.ActionNone}, {gone, standin.ActionNone}}},
		{"it makes way for a regular Pod that has a container", false, true, []look{{gone, standin.ActionNone}, {kept, standin.ActionStop}}},
		{"that the API server answers does not end it", false, true, []look{{alone, standin.ActionNone}, {alone, standin.ActionNone}}},
		{"one that can run beside it waits until that is ready", true, true, []look{{kept, standin.ActionNone}, {ready, standin.ActionStop}}},
		{"nor does that one start while a regular Pod has a container", true, false, []look{{kept, standin.ActionNone}, {kept, standin.ActionNone}}},
	} {
		var watch standin.Tracker
		now := time.Now()
		for i, look := range c.looks {
			now = now.Add(20 * time.Second)
			if got := watch.NextAction(standin.Rule{UntilReady: c.untilReady}, c.runs, look.Observation, now); got != look.want {
				t.Errorf("%s: look %d: %v, want %v", c.name, i, got, look.want)
			}
		}
	}
}

// A machine that was suspended, or an agent that was busy, has seen nothing.
func TestALongTimeBetweenTwoLooksIsNotAMinuteOfNeed(t *testing.T) {
	var watch standin.Tracker
	now := time.Now()
	for i, want := range []standin.Action{standin.ActionNone, standin.ActionNone, standin.ActionStart} {
		if got := watch.NextAction(standin.Rule{}, false, gone, now.Add(time.Duration(i)*time.Hour)); got != want {
			t.Errorf("look %d: %v, want %v", i, got, want)
		}
	}
}

// Whatever happens: a stand-in starts only after a minute in which each look found it needed, stops only for a regular Pod that is back, and is never
// started and stopped by the same facts.
func TestNoOrderOfEventsMakesAStandInFlap(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 25))
		rule := standin.Rule{UntilReady: random.IntN(2) == 0}
		var watch standin.Tracker
		now, runs := time.Now(), false
		var neededSince time.Time // zero: the last look did not find it needed
		facts, starts := gone, 0
		for step := range 400 {
			now = now.Add(time.Duration(random.IntN(25)) * time.Second)
			if random.IntN(6) == 0 {
				facts = standin.Observation{Active: random.IntN(3) == 0, APIServerDown: random.IntN(3) > 0}
				facts.Ready = facts.Active && random.IntN(2) == 0
			}
			if needed := !runs && !facts.Active && facts.APIServerDown; !needed {
				neededSince = time.Time{}
			} else if neededSince.IsZero() {
				neededSince = now
			}
			switch watch.NextAction(rule, runs, facts, now) {
			case standin.ActionStart:
				if runs || neededSince.IsZero() || now.Sub(neededSince) < time.Minute {
					t.Fatalf("seed %d, step %d: started, needed since %s at %s, runs %v", seed, step, neededSince, now, runs)
				}
				if runs = random.IntN(4) > 0; runs { // else the disk has refused it
					starts++
					if got := watch.NextAction(rule, true, facts, now); got != standin.ActionNone {
						t.Fatalf("seed %d, step %d: what has started it stops it", seed, step)
					}
				}
			case standin.ActionStop:
				if !runs || !rule.HasRecovered(facts) {
					t.Fatalf("seed %d, step %d: stopped with %+v, runs %v", seed, step, facts, runs)
				}
				runs = false
			case standin.ActionNone:
				if runs && rule.HasRecovered(facts) {
					t.Fatalf("seed %d, step %d: it runs on beside a regular Pod that is back", seed, step)
				}
				if !neededSince.IsZero() && now.Sub(neededSince) >= time.Minute {
					t.Fatalf("seed %d, step %d: it is needed since %s and does not start", seed, step, now.Sub(neededSince))
				}
			}
		}
		if starts == 0 {
			t.Errorf("seed %d: it never started, so this shows little", seed)
		}
	}
}
