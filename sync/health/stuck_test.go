package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestOnlyAnEarlierSandboxIsEverStopped(t *testing.T) {
	began := time.Now()
	late := sandboxOf("late", "d3", "3")
	late.CreatedAt = began.Add(time.Second).UnixNano()
	gone := wanted(t, "")
	gone[0].Name = "gone"
	sandboxOfGone := sandboxOf("gone", "d2", "2")
	sandboxOfGone.Labels[kubelet.LabelPodName] = "gone-n"
	for _, c := range []struct {
		name    string
		sandbox *criv1.PodSandbox
		beside  []*criv1.PodSandbox
		source  kubelet.Source
		kubelet []*corev1.Pod // what it lists
		want    DesiredState
		stop    bool
		stopped []string
		told    []string // parts of what is told
	}{
		{name: "an earlier one, and nobody has said that it may be stopped", sandbox: sandboxOf("old", "d1", "1"), want: DesiredState{Running: wanted(t, "")},
			told: []string{"is still running 31 s after it should have started terminating; its containers still hold their ports and files; stop it with: crictl stopp old, or set runtime.stopStuck: true"}},
		{name: "an earlier one", sandbox: sandboxOf("old", "d1", "1"), want: DesiredState{Running: wanted(t, "")}, stop: true,
			stopped: []string{"old"}, told: []string{"old sandbox old is still running", "stopped sandbox old"}},
		{name: "an earlier attempt at the same content", sandbox: sandboxOf("old", "d2", "1"), want: DesiredState{Running: wanted(t, "")}, stop: true,
			stopped: []string{"old"}, told: []string{"is still running", "stopped sandbox"}},
		{name: "one from before perch", sandbox: sandboxOf("old", "", ""), want: DesiredState{Running: wanted(t, "")}, stop: true,
			stopped: []string{"old"}, told: []string{"is still running", "stopped sandbox"}},
		{name: "the wanted one, whatever its UID", sandbox: sandboxOf("any", "d2", "2"), want: DesiredState{Running: wanted(t, "")}, stop: true},
		{name: "one whose Pod the kubelet still has", sandbox: sandboxOf("old", "d1", "1"), kubelet: []*corev1.Pod{podOf("old", "d1", "1", true)},
			want: DesiredState{Running: wanted(t, "")}, stop: true, told: []string{"is still running", "not stopping sandbox old: the kubelet still has its Pod"}},
		{name: "an older kubelet does not list it", sandbox: sandboxOf("old", "d1", "1"), source: kubelet.SourcePodsEndpoint, want: DesiredState{Running: wanted(t, "")}, stop: true,
			stopped: []string{"old"}, told: []string{"is still running", "stopped sandbox"}},
		{name: "an older kubelet lists it", sandbox: sandboxOf("old", "d1", "1"), source: kubelet.SourcePodsEndpoint, kubelet: []*corev1.Pod{podOf("old", "d1", "1", true)},
			want: DesiredState{Running: wanted(t, "")}, stop: true, told: []string{"is still running", "not stopping sandbox old: the kubelet still has its Pod"}},
		{name: "nobody knows whether the kubelet has it", sandbox: sandboxOf("old", "d1", "1"), source: kubelet.SourceRuntime,
			want: DesiredState{Running: wanted(t, "")}, stop: true, told: []string{"is still running", "not stopping sandbox old: cannot determine whether"}},
		{name: "its successor runs beside it", sandbox: sandboxOf("old", "d1", "1"), beside: []*criv1.PodSandbox{sandboxOf("new", "d2", "2")}, source: kubelet.SourceRuntime,
			want: DesiredState{Running: wanted(t, "")}, stop: true, stopped: []string{"old"}, told: []string{"is still running", "stopped sandbox"}},
		{name: "one that came after the change began", sandbox: late, want: DesiredState{Running: wanted(t, "")}, stop: true,
			told: []string{"is still running", "not stopping sandbox late: it was created after"}},
		{name: "one of a Pod that was removed", sandbox: sandboxOfGone, want: DesiredState{Removed: gone}, stop: true,
			stopped: []string{"gone"}, told: []string{"sandbox gone is still running 31 s after the Pod was removed", "stopped sandbox"}},
		{name: "one of a Pod that was removed and is wanted again", sandbox: sandboxOf("any", "d2", "2"), want: DesiredState{Running: wanted(t, ""), Removed: wanted(t, "")}, stop: true},
		{name: "one of a Pod that nobody speaks of", sandbox: sandboxOf("any", "d1", "1"), want: DesiredState{Removed: gone}, stop: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := &runtime{stopped: make(chan string, 10)}
			var told []string
			n := newTestNode(t, &fakeKubelet{pods: c.kubelet}, r, Config{StopStuck: c.stop, Alert: func(message string) { told = append(told, message) }})
			l := &observer{heartbeat: n.config.Heartbeat, stuck: newStuckTracker(began), watch: watchOf(t, max(c.source, kubelet.SourcePodsAPI), c.kubelet...)}
			for range 3 {
				if n.handleStuckSandboxes(t.Context(), l, c.want, append(c.beside, c.sandbox)); len(r.stopped) > 0 {
					break // it has ended
				}
				for id := range l.stuck.ages {
					l.stuck.ages[id] += stuckSandboxDelay + time.Second // has been seen for that much longer
				}
			}
			close(r.stopped)
			if stopped := slices.Collect(receive(r.stopped)); !slices.Equal(stopped, c.stopped) {
				t.Errorf("stopped %q, want %q", stopped, c.stopped)
			}
			if len(told) != len(c.told) {
				t.Fatalf("told %q, want %q", told, c.told)
			}
			for i, part := range c.told {
				if !strings.Contains(told[i], part) {
					t.Errorf("told %q, want %q", told[i], part)
				}
			}
		})
	}
}

func TestASandboxIsStoppedAsSoonAsTheKubeletLetsGoOfIt(t *testing.T) {
	r := &runtime{stopped: make(chan string, 10)}
	n := newTestNode(t, nil, r, Config{StopStuck: true})
	l := &observer{heartbeat: n.config.Heartbeat, stuck: newStuckTracker(time.Now()), watch: watchOf(t, kubelet.SourcePodsEndpoint)}
	look := func() int {
		n.handleStuckSandboxes(t.Context(), l, DesiredState{Running: wanted(t, "")}, []*criv1.PodSandbox{sandboxOf("old", "d1", "1")})
		return len(r.stopped)
	}
	look()
	l.stuck.ages["old"] += stuckSandboxDelay + time.Second
	l.watch = watchOf(t, kubelet.SourcePodsEndpoint, podOf("old", "d1", "1", true))
	if look() > 0 {
		t.Error("the kubelet still had its Pod")
	}
	l.watch = watchOf(t, kubelet.SourcePodsEndpoint)
	if look() != 1 {
		t.Error("it was not stopped")
	}
}

func receive(channel chan string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for value := range channel {
			if !yield(value) {
				return
			}
		}
	}
}

// One look a letter, ten seconds apart: o the old sandbox is there, a dot it is not.
func TestWhenASandboxIsStuck(t *testing.T) {
	for _, c := range []struct {
		name, story string
		ending      time.Duration
		after       int // the look with which it is; -1: never
	}{
		{"after the margin", "oooooo", 0, 4},
		{"and the grace of its Pod", "oooooooo", 30 * time.Second, 7},
		{"one that ends in time is not", "oooo......", 0, -1},
		{"one that comes again begins anew", "oo.ooooo", 0, 7},
	} {
		t.Run(c.name, func(t *testing.T) {
			now := time.Now()
			s := newStuckTracker(now)
			var at []int
			for i, letter := range c.story {
				var found []oldSandbox
				if letter == 'o' {
					found = []oldSandbox{{manifest: render.Manifest{}, sandbox: sandboxOf("old", "", "")}}
				}
				if len(s.update(found, c.ending+stuckSandboxDelay, now)) > 0 {
					at = append(at, i)
				}
				now = now.Add(10 * time.Second)
			}
			if c.after < 0 && len(at) > 0 || c.after >= 0 && (len(at) == 0 || at[0] != c.after) {
				t.Errorf("stuck with looks %v, want %d", at, c.after)
			}
		})
	}
}

func TestATurnOfTheClockMakesNothingStuck(t *testing.T) {
	now := time.Now().Round(0) // without a monotonic reading
	s := newStuckTracker(now)
	found := []oldSandbox{{sandbox: sandboxOf("old", "", "")}}
	for _, turn := range []time.Duration{0, time.Hour, 0} {
		if len(s.update(found, stuckSandboxDelay, now.Add(turn))) > 0 {
			t.Error("stuck")
		}
	}
}
