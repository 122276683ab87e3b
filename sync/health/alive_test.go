package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// trace keeps the order of questions and of signs of life.
type trace struct {
	mutex sync.Mutex
	words []string
}

func (tr *trace) say(word string) {
	tr.mutex.Lock()
	defer tr.mutex.Unlock()
	tr.words = append(tr.words, word)
}

// longest is how long it may take from one sign of life to the next, if every question takes as long as it may.
func (tr *trace) longest() (longest time.Duration, between []string) {
	var now time.Duration
	var since []string
	for _, word := range tr.words {
		since = append(since, word)
		switch word {
		case "alive":
			now, since = 0, nil
		case "StopPodSandbox":
			now += kubelet.StopSandboxTimeout
		default:
			now += kubelet.RequestTimeout
		}
		if now > longest {
			longest, between = now, since
		}
	}
	return longest, between
}

// A watchdog must not take a loop that meets one slow answer after the other for one that hangs.
func TestASignOfLifeComesBeforeItIsMissed(t *testing.T) {
	t.Parallel()
	const most = kubelet.StopSandboxTimeout + time.Second
	var set render.Manifests
	var pods []*corev1.Pod
	var own, stuck []*criv1.PodSandbox
	var many []*criv1.Container
	for i := range 8 {
		name := fmt.Sprintf("p%d", i)
		set = append(set, adopted(t, name, ""))
		pods = append(pods, named(podOf(name, "", "", true), name))
		own = append(own, sandboxNamed(name, name, "", ""))
		many = append(many, &criv1.Container{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: name}})
		stuck = append(stuck, sandboxNamed(name, "old-"+name, "d1", "1"))
	}
	running := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "main"}}}
	for _, c := range []struct {
		name     string
		kubelet  *fakeKubelet
		runtime  *runtime
		does     func(*Node) error
		lastWord string // of what has to have been asked
	}{
		{"answers", &fakeKubelet{}, &runtime{}, func(n *Node) error { return n.CheckReachable(t.Context(), set) }, "ListPodSandbox"},
		{"wait", &fakeKubelet{hidden: pods}, &runtime{}, func(n *Node) error {
			return errors.Unwrap(n.Wait(t.Context(), DesiredState{Running: set, Timeout: 8 * time.Second}))
		}, "ListPods"},
		{"wait, by the runtime", nil, &runtime{sandboxes: own, containers: running}, func(n *Node) error { return n.Wait(t.Context(), DesiredState{Running: set}) }, "ListContainers"},
		{"unhealthy Pods, by the runtime", nil, &runtime{sandboxes: own, containers: running}, func(n *Node) error {
			_, err := n.UnhealthyPods(t.Context(), set)
			return err
		}, "ListContainers"},
		{"what is stuck is stopped", &fakeKubelet{}, &runtime{stopped: make(chan string, 10)}, func(n *Node) error {
			l := n.newObserver(t.Context())
			defer l.stop()
			l.watch.WaitForSync(t.Context())
			for range 2 {
				n.handleStuckSandboxes(t.Context(), l, DesiredState{Running: set}, stuck)
				for id := range l.stuck.ages {
					l.stuck.ages[id] += stuckSandboxDelay + time.Second
				}
				l.stuck.startedAt = time.Now()
			}
			return nil
		}, "StopPodSandbox"},
		{"interrupt: many containers", nil, &runtime{sandboxes: own[:1], containers: many}, func(n *Node) error {
			n.KillContainers(t.Context(), set[0]) //nolint:errcheck // this runtime stops no container
			return nil
		}, "StopContainer"},
		{"interrupt: many sandboxes", nil, &runtime{sandboxes: slices.Repeat(own[:1], 8)}, func(n *Node) error { return n.KillContainers(t.Context(), set[0]) }, "ListContainers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			tr := &trace{}
			c.runtime.asked = tr.say
			healthz := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { tr.say("healthz") }))
			t.Cleanup(healthz.Close)
			n := newTestNode(t, c.kubelet, c.runtime, Config{Healthz: healthz.URL, Heartbeat: func() { tr.say("alive") }, StopStuck: true, Deadline: long})
			if err := c.does(n); err != nil {
				t.Fatal(err)
			}
			if longest, between := tr.longest(); longest > most {
				t.Errorf("%s may pass without a sign of life: %q", longest, between)
			}
			if tr.words[0] != "alive" || !strings.Contains(strings.Join(tr.words, " "), c.lastWord) {
				t.Errorf("%q", tr.words)
			}
		})
	}
}

func TestAPodThatEndsSlowlyIsWaitedForWithSignsOfLife(t *testing.T) {
	t.Parallel()
	var signs atomic.Int32
	n := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}}, &runtime{}, Config{Heartbeat: func() { signs.Add(1) }})
	ctx, cancel := context.WithTimeout(t.Context(), 8*kubelet.PollInterval) // for three of them
	defer cancel()
	if ended, err := n.ReplaceAndAwaitTermination(ctx, wanted(t, "")[0], func() error { signs.Store(0); return nil }); ended || err != nil {
		t.Errorf("ended %v, %v", ended, err)
	}
	if signs.Load() < 3 {
		t.Errorf("%d signs of life", signs.Load())
	}
}
