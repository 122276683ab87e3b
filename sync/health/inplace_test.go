package health

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// containerOf is one of Pod u1, created for an image. What is created later has a higher ID.
func containerOf(id, image string, state criv1.ContainerState) *criv1.Container {
	return &criv1.Container{Id: id, State: state, CreatedAt: int64(id[len(id)-1]), Image: &criv1.ImageSpec{Image: "sha256:1", UserSpecifiedImage: image},
		Labels: map[string]string{kubelet.LabelContainerName: "etcd", kubelet.LabelPodUID: "u1"}, Annotations: map[string]string{kubelet.AnnotationRestartCount: id[len(id)-1:]}}
}

// updated is the wanted Pod where the kubelet updates Pod u1 to it: its container is to have image e.
func updated(t *testing.T, probe string) render.Manifests {
	set := wanted(t, probe)
	set[0].Stamp.UID = "u1"
	return set
}

// statusOf is Pod u1 as the kubelet shows it, with the annotations that are in place.
func statusOf(container string, ready bool, state corev1.ContainerState) *corev1.Pod {
	pod := podOf("u1", "d2", "2", ready)
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "etcd", ContainerID: "containerd://" + container, Ready: ready, State: state, RestartCount: 7}}
	return pod
}

const (
	runs  = criv1.ContainerState_CONTAINER_RUNNING
	ended = criv1.ContainerState_CONTAINER_EXITED
)

func TestOnlyANewContainerProvesAnUpdate(t *testing.T) {
	t.Parallel()
	waits := func(reason, message string) corev1.ContainerState {
		return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}
	}
	for _, c := range []struct {
		name       string
		pod        *corev1.Pod // nil: the kubelet shows none, and the container runtime has to do
		containers []*criv1.Container
		want       string // part of what is wrong; empty: nothing
	}{
		{"the old one runs, and the Pod with the new annotations is Ready", statusOf("c1", true, corev1.ContainerState{}), []*criv1.Container{containerOf("c1", "old", runs)}, "still uses image old"},
		{"the new one runs, and the kubelet still speaks of the old one", statusOf("c1", true, corev1.ContainerState{}),
			[]*criv1.Container{containerOf("c1", "old", ended), containerOf("c2", "e", runs)}, "has not reported the status of the new container"},
		{"the new one runs and is not ready", statusOf("c2", false, corev1.ContainerState{}), []*criv1.Container{containerOf("c1", "old", ended), containerOf("c2", "e", runs)}, "not Ready"},
		{"the new one runs and is ready", statusOf("c2", true, corev1.ContainerState{}), []*criv1.Container{containerOf("c2", "e", runs), containerOf("c1", "old", ended)}, ""},
		{"the old image runs again, after an update back", statusOf("c3", true, corev1.ContainerState{}),
			[]*criv1.Container{containerOf("c1", "e", ended), containerOf("c2", "bad", ended), containerOf("c3", "e", runs)}, ""},
		{"the bad one is still the newest, after an update back", statusOf("c2", true, corev1.ContainerState{}),
			[]*criv1.Container{containerOf("c1", "e", ended), containerOf("c2", "bad", runs)}, "still uses image bad"},
		{"the new image cannot be pulled", statusOf("c1", false, waits("ErrImagePull", "no such image")), []*criv1.Container{containerOf("c1", "old", ended)}, "no such image"},
		{"there is no container, as after a boot", statusOf("", false, corev1.ContainerState{}), nil, "has not been created yet"},
		{"by the runtime: the old one runs", nil, []*criv1.Container{containerOf("c1", "old", runs)}, "still uses image old"},
		{"by the runtime: the old one has ended", nil, []*criv1.Container{containerOf("c1", "old", ended)}, "still uses image old"},
		{"by the runtime: the new one has ended", nil, []*criv1.Container{containerOf("c1", "old", ended), containerOf("c2", "e", ended)}, "is not running"},
		{"by the runtime: the new one runs", nil, []*criv1.Container{containerOf("c1", "old", ended), containerOf("c2", "e", runs)}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			k := &fakeKubelet{shut: c.pod == nil}
			if c.pod != nil {
				k.pods = []*corev1.Pod{c.pod}
			}
			var told []string
			n := newTestNode(t, k, &runtime{containers: c.containers, sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}},
				Config{Alert: func(message string) { told = append(told, message) }})
			l := n.newObserver(t.Context())
			defer l.stop()
			l.watch.WaitForSync(t.Context())
			for range 2 {
				_, err := n.observe(t.Context(), DesiredState{Running: updated(t, "")}, l)
				if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
					t.Errorf("%v, want %q", err, c.want)
				}
				for id := range l.stuck.ages {
					l.stuck.ages[id] += stuckSandboxDelay + time.Hour
				}
			}
			if len(l.stuck.ages) > 0 || len(told) > 0 {
				t.Errorf("the Pod's own sandbox is called an earlier one: %v", told)
			}
		})
	}
}

func TestTheRestartOfAnUpdateIsNoCrash(t *testing.T) {
	manifest := updated(t, "")[0]
	spec := manifest.Pod.Spec.Containers[0]
	watch := &restartTracker{baseline: map[string]int32{}}
	if watch.countRestarts("u1", "etcd", 1) != 0 || watch.checkImageUpdated(manifest, spec, containerOf("c1", "old", runs)) == nil {
		t.Fatal("an old container is called new")
	}
	for i, name := range []string{"c2", "c3", "c4"} { // the new one, and its crashes
		container := containerOf(name, "e", ended)
		if err := watch.checkImageUpdated(manifest, spec, container); err != nil {
			t.Fatal(err)
		}
		if got := watch.countRestarts("u1", "etcd", kubelet.RestartCount(container)); got != i {
			t.Errorf("%s: %d restarts, want %d", name, got, i)
		}
	}
}

func TestWhichPodTheKubeletWouldUpdate(t *testing.T) {
	t.Parallel()
	running := func(uid, digest, attempt string, phase corev1.PodPhase) []*corev1.Pod {
		pod := podOf(uid, digest, attempt, true)
		pod.Status.Phase = phase
		return []*corev1.Pod{pod}
	}
	usual := []*criv1.Container{containerOf("c1", "e", runs)}
	for _, c := range []struct {
		name       string
		uid        string // in the manifest in place
		pods       []*corev1.Pod
		shut       bool
		sandboxes  []*criv1.PodSandbox
		containers []*criv1.Container
		want       string // its UID, or part of what speaks against it
	}{
		{name: "the one that runs", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2")}, containers: usual, want: "u1"},
		{name: "one that was updated before", uid: "u1", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}, containers: usual, want: "u1"},
		{name: "one whose new container has crashed", uid: "u1", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")},
			containers: []*criv1.Container{containerOf("c1", "old", ended), containerOf("c2", "e", ended)}, want: "u1"},
		{name: "one whose new image cannot be had", uid: "u1", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")},
			containers: []*criv1.Container{containerOf("c1", "old", ended)}, want: "u1"},
		{name: "one whose old container may still be ending", uid: "u1", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")},
			containers: []*criv1.Container{containerOf("c1", "old", runs)}, want: "still uses image old from before an earlier update"},
		{name: "one that the kubelet has refused", pods: running("u1", "d2", "2", corev1.PodFailed), want: "is Failed"},
		{name: "another content runs", pods: running("u0", "d1", "1", corev1.PodRunning), want: "but the kubelet has 1 with that name"},
		{name: "none", want: "has 0 with that name"},
		{name: "it has no sandbox", pods: running("u1", "d2", "2", corev1.PodRunning), want: "expected a single sandbox"},
		{name: "there is another sandbox beside it", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2"), sandboxOf("u0", "d1", "1")}, want: "expected a single sandbox"},
		{name: "it has no container yet", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2")}, want: "has not been created yet"},
		{name: "the runtime does not tell images", pods: running("u1", "d2", "2", corev1.PodRunning), sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2")},
			containers: []*criv1.Container{containerOf("c1", "", runs)}, want: "does not report the image"},
		{name: "the kubelet has not reached its API server", shut: true, want: "has not reached its API server"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t, &fakeKubelet{pods: c.pods, shut: c.shut}, &runtime{sandboxes: c.sandboxes, containers: c.containers}, Config{})
			n.limits.syncTimeout = long
			inPlace := wanted(t, "")[0]
			inPlace.Stamp.UID = c.uid
			uid, err := n.UpdatableUID(t.Context(), inPlace)
			if err == nil && uid != c.want || err != nil && (uid != "" || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%q, %v; want %q", uid, err, c.want)
			}
		})
	}
	t.Run("an older kubelet that shows no Pods", func(t *testing.T) {
		t.Parallel()
		n := newTestNode(t, nil, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "2")}, containers: usual}, Config{})
		if uid, err := n.UpdatableUID(t.Context(), wanted(t, "")[0]); uid != "u1" || err != nil {
			t.Errorf("%q, %v", uid, err)
		}
	})
}
