package rehearsal

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

// slowMachine reports each stage of a container's start after a delay.
type slowMachine struct {
	*machine
	createdAt time.Time
	delays    startDelays
}

type startDelays struct{ listing, sandbox, container time.Duration }

func (m slowMachine) ObserveStart(context.Context, render.Manifest, string) kubelet.StartProgress {
	elapsed := time.Since(m.createdAt)
	return kubelet.StartProgress{
		IsListed:   elapsed >= m.delays.listing,
		HasSandbox: elapsed >= m.delays.sandbox,
		IsRunning:  elapsed >= m.delays.container,
	}
}

func TestRehearser_GivesAStartTestTimeForEachStage(t *testing.T) {
	const never = time.Hour
	for name, tt := range map[string]struct {
		delays  startDelays
		wantRun bool
		want    time.Duration
	}{
		"the time for the sandbox begins when the kubelet lists the Pod": {
			delays: startDelays{10 * time.Second, never, never}, want: 70 * time.Second,
		},
		"a kubelet that lists nothing also gets the time to read the manifest": {
			delays: startDelays{never, never, never}, want: 90 * time.Second,
		},
		"the time for the container begins with the sandbox": {
			delays: startDelays{0, 55 * time.Second, 110 * time.Second}, wantRun: true, want: 110 * time.Second,
		},
		"a container that runs gets no additional time to exit": {wantRun: true, want: temppod.Timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, m := newRehearser(t)
				m.running = []string{versionContainer}
				started := time.Now()
				r.Node = slowMachine{machine: m, createdAt: started, delays: tt.delays}
				got, err := r.RunStartTest(t.Context(), render.Manifests{parse(t, unstartedYAML)}, "")
				if err != nil || got.HasRun != tt.wantRun {
					t.Errorf("RunStartTest() = %+v, %v; want HasRun = %t", got, err, tt.wantRun)
				}
				if took := time.Since(started); (took - tt.want).Abs() > 2*time.Second {
					t.Errorf("the start test took %s of virtual time, want %s", took, tt.want)
				}
			})
		})
	}
}

func TestRehearser_BlamesThePodNetworkOnlyForAMissingSandbox(t *testing.T) {
	for name, tt := range map[string]struct {
		progress kubelet.StartProgress
		want     bool
	}{
		"there is no sandbox":   {want: true},
		"there is no container": {progress: kubelet.StartProgress{HasSandbox: true}},
		"the pull fails":        {progress: waitingFor("ErrImagePull", "not found")},
		"the disk is full":      {progress: waitingFor("CreateContainerError", "no space left on device")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, m := newRehearser(t)
				m.progress = tt.progress
				m.running = []string{versionContainer}
				results, err := r.Run(t.Context(), Change{
					Incoming:  render.Manifests{parse(t, unstartedYAML, "hostNetwork: true", "hostNetwork: false")},
					Installed: render.Manifests{parse(t, unstartedYAML)},
				})
				if err != nil || len(results) != 1 || results[0].FailedStart == nil {
					t.Fatalf("Run() = %+v, %v; want a container that has not run", results, err)
				}
				if got := results[0].FailedStart.ImplicatesManifest(); got != tt.want {
					t.Errorf("ImplicatesManifest() = %t, want %t", got, tt.want)
				}
			})
		})
	}
}

func TestRehearser_IsInconclusiveForAWritableMountWithoutAVolume(t *testing.T) {
	r, _ := newRehearser(t)
	result := run(t, r, parse(t, unstartedYAML, "{name: inner, hostPath", "{name: other, hostPath"))[0]
	if result.Verdict != temppod.Inconclusive || !strings.Contains(result.Message, `volume "inner" is not defined`) {
		t.Errorf("result = %+v, want an inconclusive one that names the volume", result)
	}
}

func TestRehearser_ReadsResourcesFromAContainerThatExists(t *testing.T) {
	const files = "downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}, " +
		"{path: cpu, resourceFieldRef: {containerName: main, resource: limits.cpu}}]}"
	readSource := func(pod *corev1.Pod) string {
		return pod.Spec.Volumes[1].DownwardAPI.Items[1].ResourceFieldRef.ContainerName
	}
	r, m := newRehearser(t)
	scheduler := parse(t, unstartedYAML, "hostPath: {path: /srv/inner}", files)
	if result := run(t, r, scheduler)[0]; result.Verdict != temppod.Passed {
		t.Fatalf("result = %+v, want a pass", result)
	}
	startTest, err := r.NewStartTest(scheduler, true)
	if err != nil {
		t.Fatal(err)
	}
	m.started["start test"] = startTest.Manifest.Pod
	for name, pod := range m.started {
		if got := readSource(pod); got != versionContainer {
			t.Errorf("Pod %s reads from %q, want %q", name, got, versionContainer)
		}
	}
	if got := readSource(scheduler.Pod); got != "main" {
		t.Errorf("the real Pod now reads from %q", got)
	}
}
