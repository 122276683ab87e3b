package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"

	"github.com/perch-gitops/perch/render"
)

// newKubeadmPod returns the wanted Pod with kubeadm's probes.
func newKubeadmPod(t *testing.T, port int) render.Manifests {
	const handler = `"httpGet": {"host": "127.0.0.1", "port": "probe-port", "path": "/ok"}`
	return wanted(t, fmt.Sprintf(`, "ports": [{"name": "probe-port", "containerPort": %d}],
		"startupProbe": {%[2]s, "initialDelaySeconds": 10, "periodSeconds": 10, "failureThreshold": 24, "timeoutSeconds": 15},
		"readinessProbe": {%[2]s, "periodSeconds": 1, "timeoutSeconds": 15},
		"livenessProbe": {%[2]s, "initialDelaySeconds": 10, "timeoutSeconds": 15}`, port, handler))
}

func TestCanProbeEarly_OnlyWithUnchangedProbesThatPredictTheKubelet(t *testing.T) {
	type container = corev1.Container
	for name, test := range map[string]struct {
		edit func(*container)
		// isOld applies the edit to the previous Pod too.
		isOld bool
		want  bool
	}{
		"a new flag and image": {edit: func(c *container) { c.Args = []string{"--v=2"}; c.Image = "new" }, want: true},
		"a new path":           {edit: func(c *container) { c.StartupProbe.HTTPGet.Path = "/other" }},
		"a new port":           {edit: func(c *container) { c.StartupProbe.HTTPGet.Port = intstr.FromInt32(2) }},
		"a new named port":     {edit: func(c *container) { c.Ports[0].ContainerPort = 2 }},
		"a new threshold":      {edit: func(c *container) { c.StartupProbe.FailureThreshold = 1 }},
		"a new delay":          {edit: func(c *container) { c.StartupProbe.InitialDelaySeconds = 1000 }},
		"a new readiness":      {edit: func(c *container) { c.ReadinessProbe.FailureThreshold = 1 }},
		"a new liveness":       {edit: func(c *container) { c.LivenessProbe.FailureThreshold = 1 }},
		"a new container":      {edit: func(c *container) { c.Name = "other" }},

		"no readiness probe":  {isOld: true, edit: func(c *container) { c.ReadinessProbe = nil }, want: true},
		"no startup probe":    {isOld: true, edit: func(c *container) { c.StartupProbe = nil }},
		"a readiness delay":   {isOld: true, edit: func(c *container) { c.ReadinessProbe.InitialDelaySeconds = 30 }},
		"a success threshold": {isOld: true, edit: func(c *container) { c.ReadinessProbe.SuccessThreshold = 2 }},
		"no host":             {isOld: true, edit: func(c *container) { c.StartupProbe.HTTPGet.Host = "" }},
		"a command": {isOld: true, edit: func(c *container) {
			c.LivenessProbe.ProbeHandler = corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"check"}}}
		}},
		"a TCP probe": {isOld: true, want: true, edit: func(c *container) {
			c.StartupProbe.ProbeHandler = corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Host: "127.0.0.1"}}
		}},
		"a TCP probe without a host": {isOld: true, edit: func(c *container) {
			c.StartupProbe.ProbeHandler = corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			previous, next := newKubeadmPod(t, 1)[0], newKubeadmPod(t, 1)[0]
			test.edit(&next.Pod.Spec.Containers[0])
			if test.isOld {
				previous = next
			}
			if got := canProbeEarly(&previous, next); got != test.want {
				t.Errorf("canProbeEarly() = %t, want %t", got, test.want)
			}
		})
	}
	pod := newKubeadmPod(t, 1)[0]
	if canProbeEarly(nil, pod) {
		t.Error("a new Pod is probed early")
	}
	pod.Pod.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: "example.com/gate"}}
	if canProbeEarly(&pod, pod) {
		t.Error("a Pod with a readiness gate is probed early")
	}
}

// startingPod is a node whose Pod has just started and serves, but has not been probed by the kubelet.
type startingPod struct {
	kubelet   fakeKubelet
	runtime   runtime
	container *criv1.Container
	// status is the response to each probe.
	status   int
	previous render.Manifests
	desired  DesiredState
}

func newStartingPod(t *testing.T) *startingPod {
	p := &startingPod{container: containerOf("c0", "e", runs), status: http.StatusOK}
	p.container.CreatedAt = time.Now().UnixNano()
	p.kubelet = fakeKubelet{pods: []*corev1.Pod{newStartingStatus(false)}, events: make(chan *podsv1alpha1.WatchPodsEvent, 1)}
	p.runtime = runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2")}, containers: []*criv1.Container{p.container}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(p.status) }))
	t.Cleanup(server.Close)
	port := server.Listener.Addr().(*net.TCPAddr).Port
	p.previous = newKubeadmPod(t, port)
	p.desired = DesiredState{Running: newKubeadmPod(t, port), EarlyProbes: NewEarlyProbes(p.previous), Timeout: time.Minute}
	return p
}

func newStartingStatus(isReady bool) *corev1.Pod {
	pod := statusOf("c0", isReady, corev1.ContainerState{Running: &corev1.ContainerStateRunning{}})
	pod.Status.ContainerStatuses[0].RestartCount = 0
	return pod
}

// report makes the kubelet send a status.
func (p *startingPod) report(t *testing.T, pod *corev1.Pod) {
	data, err := pod.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	p.kubelet.events <- &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_MODIFIED, Pod: data}
}

// earlyWindow is enough time for early probes to pass, if they may.
const earlyWindow = 2500 * time.Millisecond

func TestNode_AcceptsAPodEarlyOnlyWithEvidence(t *testing.T) {
	t.Parallel()
	setAge := func(age time.Duration) func(*startingPod) {
		return func(p *startingPod) { p.container.CreatedAt = time.Now().Add(-age).UnixNano() }
	}
	updateInPlace := func(p *startingPod) { p.desired.Running[0].Stamp.UID = "u1" }
	for name, test := range map[string]struct {
		prepare func(*startingPod)
		want    bool
	}{
		"its probes pass":                 {func(*startingPod) {}, true},
		"the kubelet's status is stale":   {func(p *startingPod) { p.kubelet.pods[0].Status.Phase = corev1.PodPending }, true},
		"its startup probe has time left": {setAge(time.Minute), true},
		"it was updated in place":         {updateInPlace, true},
		"the kubelet shows no Pods": {func(p *startingPod) {
			p.kubelet.shut = true // perch then runs the regular startup probe too, which must not become due.
			p.previous[0].Pod.Spec.Containers[0].StartupProbe.InitialDelaySeconds = 600
			p.desired.Running = p.previous
		}, true},

		"the caller wants no early probes": {func(p *startingPod) { p.desired.EarlyProbes = nil }, false},
		"its probes fail":                  {func(p *startingPod) { p.status = http.StatusInternalServerError }, false},
		"the change edits a probe":         {func(p *startingPod) { p.previous[0].Pod.Spec.Containers[0].StartupProbe.PeriodSeconds++ }, false},
		"its startup probe may be over":    {setAge(240 * time.Second), false},
		"another process answers":          {func(p *startingPod) { p.container.State = ended }, false},
		"it has crashed before":            {func(p *startingPod) { p.container.Annotations = containerOf("c1", "e", runs).Annotations }, false},
		"only its predecessor runs":        {func(p *startingPod) { p.runtime.sandboxes[0] = sandboxOf("u0", "d1", "1") }, false},
		"its predecessor still runs": {func(p *startingPod) {
			p.runtime.sandboxes = append(p.runtime.sandboxes, sandboxOf("u0", "d1", "1"))
		}, false},
		"it still has the old image": {func(p *startingPod) {
			updateInPlace(p)
			p.container.Image.UserSpecifiedImage = "old"
		}, false},
		"the kubelet still reports the old container": {func(p *startingPod) {
			updateInPlace(p)
			p.kubelet.pods[0].Status.ContainerStatuses[0].ContainerID = "containerd://old"
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newStartingPod(t)
			test.prepare(p)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			isAccepted := false
			p.desired.OnObserved = func(healthy render.Manifests, _ bool) {
				if isAccepted = len(healthy) > 0; isAccepted {
					cancel()
				}
			}
			if !test.want {
				p.desired.Timeout = earlyWindow
			}
			err := newTestNode(t, &p.kubelet, &p.runtime, Config{}).Wait(ctx, p.desired)
			if isAccepted != test.want {
				t.Errorf("the Pod is accepted: %t, want %t; the check has ended with: %v", isAccepted, test.want, err)
			}
		})
	}
}

func TestNode_SoaksEarlyButWaitsForTheKubelet(t *testing.T) {
	t.Parallel()
	const soak = time.Second
	p := newStartingPod(t)
	var healthyAt time.Time
	isReported := false
	p.desired.OnObserved = func(_ render.Manifests, isHealthy bool) {
		switch {
		case !isHealthy && !healthyAt.IsZero():
			t.Error("the soak was interrupted")
		case isHealthy && healthyAt.IsZero():
			healthyAt = time.Now()
		case isHealthy && !isReported && time.Since(healthyAt) > soak+earlyWindow:
			isReported = true
			p.report(t, newStartingStatus(true))
		}
	}
	reportedObservations := 0
	p.desired.CheckCluster = func(_ context.Context, isHealthy bool, _ func(render.Manifest) int32) (bool, error) {
		if isHealthy {
			reportedObservations++
		}
		return true, nil
	}
	if err := newTestNode(t, &p.kubelet, &p.runtime, Config{Soak: soak}).Wait(t.Context(), p.desired); err != nil {
		t.Fatal(err)
	}
	if !isReported || reportedObservations != 1 {
		t.Errorf("the check of the cluster saw a healthy node %d times, want once, after the kubelet's report (sent: %t)", reportedObservations, isReported)
	}
}

func TestNode_BelievesTheKubeletThatGivesUpAnUnreportedPod(t *testing.T) {
	t.Parallel()
	p := newStartingPod(t)
	failed := newStartingStatus(false)
	failed.Status.Phase = corev1.PodFailed
	reportFailure := sync.OnceFunc(func() { p.report(t, failed) })
	p.desired.OnObserved = func(_ render.Manifests, isHealthy bool) {
		if isHealthy {
			reportFailure()
		}
	}
	err := newTestNode(t, &p.kubelet, &p.runtime, Config{}).Wait(t.Context(), p.desired)
	unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err)
	if !isUnhealthy || !unhealthy.IsPermanent || time.Since(time.Unix(0, p.container.CreatedAt)) >= p.desired.Timeout {
		t.Errorf("got %v, want a permanent failure before the deadline", err)
	}
}

func TestNode_BridgesOnlyAnInheritedReadiness(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		uid         string
		age         time.Duration
		wantHealthy bool
	}{
		"right after an update in place": {uid: "u1", wantHealthy: true},
		"long after an update in place":  {uid: "u1", age: 20 * time.Second},
		"in a new Pod":                   {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newStartingPod(t)
			p.desired.Running[0].Stamp.UID = test.uid
			p.container.CreatedAt = time.Now().Add(-test.age).UnixNano()
			n := newTestNode(t, &p.kubelet, &p.runtime, Config{})
			o := n.newObserver(t.Context())
			defer o.stop()
			o.useEarlyProbes(p.desired.EarlyProbes)
			observe := func() error { _, err := n.observe(t.Context(), p.desired, o); return err }
			until(t, "the early probes pass", func() bool { return observe() == nil })
			var err error
			for _, isKubeletReady := range []bool{true, false} {
				p.report(t, newStartingStatus(isKubeletReady))
				until(t, "the watch has the status", func() bool {
					pods, err := o.watch.PodsByName("kube-system", "etcd-n")
					return err == nil && isReady(pods[0]) == isKubeletReady
				})
				err = observe()
			}
			if (err == nil) != test.wantHealthy {
				t.Errorf("got the problem %v once the kubelet has withdrawn the readiness, want a healthy Pod: %t", err, test.wantHealthy)
			}
		})
	}
}

func TestNode_CountsCrashesSinceTheCheckThatAcceptedAPodEarly(t *testing.T) {
	t.Parallel()
	for name, isReported := range map[string]bool{"an unreported Pod": false, "a reported Pod starts over": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newStartingPod(t)
			p.kubelet.pods[0] = newStartingStatus(isReported)
			p.desired.SkipsSoak = true
			if err := newTestNode(t, &p.kubelet, &p.runtime, Config{}).Wait(t.Context(), p.desired); err != nil {
				t.Fatal(err)
			}
			crashed := statusOf("c2", false, corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}})
			crashed.Status.ContainerStatuses[0].RestartCount = 2
			p.desired.Timeout = earlyWindow
			err := newTestNode(t, &fakeKubelet{pods: []*corev1.Pod{crashed}}, &runtime{}, Config{}).Wait(t.Context(), p.desired)
			if unhealthy, isUnhealthy := errors.AsType[*UnhealthyError](err); !isUnhealthy || unhealthy.IsPermanent == isReported {
				t.Errorf("got %v, want a crash loop: %t", err, !isReported)
			}
		})
	}
}

func TestEvaluator_WaitsForUnreportedPods(t *testing.T) {
	// Each letter of a story is one second, in which the Pod is reported as ready (r), passes early (e) or is unhealthy.
	for name, test := range map[string]struct {
		desired DesiredState
		story   string
		wantErr string
	}{
		"the soak starts early":            {story: "eeerrr"},
		"the report comes after the soak":  {story: "eeeeeeeer"},
		"a failure restarts the soak":      {story: "eee.eerrrr"},
		"a later check follows":            {story: "eee", desired: DesiredState{SkipsSoak: true}},
		"the deadline stays":               {story: "eeeeeeeeeee", wantErr: "not healthy after 10s (see health.deadline): not Ready"},
		"a reported Pod finishes its soak": {story: "........errrrr"},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Now()
			e := newEvaluator(Config{Deadline: 10 * time.Second, Soak: 5 * time.Second}, test.desired, start)
			for i, letter := range test.story {
				e.unreported = map[rune]error{'e': errors.New("not Ready")}[letter]
				isDone, err := e.evaluate(0, map[rune]error{'.': errors.New("down")}[letter], start.Add(time.Duration(i)*time.Second))
				if isDone != (i == len(test.story)-1) {
					t.Fatalf("second %d: done = %t, error %v", i, isDone, err)
				}
				if isDone && ((err == nil) != (test.wantErr == "") || !strings.Contains(fmt.Sprint(err), test.wantErr)) {
					t.Errorf("got the error %v, want %q", err, test.wantErr)
				}
			}
		})
	}
}
