package rehearsal

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

const unstartedYAML = `apiVersion: v1
kind: Pod
metadata: {name: kube-scheduler, namespace: kube-system, annotations: {}}
spec:
  hostNetwork: true
  containers:
  - name: main
    image: kube-scheduler:v1.37.2
    command: [kube-scheduler, --v=2]
    volumeMounts: [{name: outer, mountPath: /outer, readOnly: true}, {name: inner, mountPath: /outer/inner}]
  volumes: [{name: outer, hostPath: {path: /srv/outer}}, {name: inner, hostPath: {path: /srv/inner}}]
`

const (
	versionContainer = "kube-scheduler-version"
	readOnlyError    = "make mountpoint: read-only file system"
)

func waitingFor(reason, message string) kubelet.StartProgress {
	return kubelet.StartProgress{IsListed: true, HasSandbox: true, Reason: reason, Message: message}
}

func rejectedFor(reason string) kubelet.StartProgress {
	return kubelet.StartProgress{IsListed: true, IsRejected: true, Reason: reason, Message: "rejected"}
}

func TestRehearser_ExplainsAContainerThatNeverRan(t *testing.T) {
	mountError := waitingFor("CreateContainerError", readOnlyError)
	writable := []string{", readOnly: true", ""}
	checked := []string{"annotations: {}", "annotations: {perch/check-command: check}"}
	missingProgram := kubelet.Exit{Code: 128, Reason: "StartError", Message: `exec: "x": executable file not found in $PATH`}
	for name, tt := range map[string]struct {
		progress kubelet.StartProgress
		exit     kubelet.Exit
		edits    []string
		missing  []string
		other    string
		want     temppod.Obstacle
		// isSlow is true if the kubelet may still succeed, so that the rehearsal waits until its timeout.
		isSlow bool
	}{
		"a create error":           {progress: waitingFor("CreateContainerConfigError", "runs as root"), want: temppod.ManifestError},
		"a start error":            {exit: missingProgram, want: temppod.ManifestError},
		"an admission error":       {progress: rejectedFor("SysctlForbidden"), want: temppod.ManifestError},
		"a rejection of every Pod": {progress: rejectedFor("OutOfpods"), want: temppod.OtherError},
		"a failed pull":            {progress: waitingFor("ErrImagePull", "not found"), want: temppod.OtherError, isSlow: true},
		"a slow pull": {
			progress: kubelet.StartProgress{HasSandbox: true, LacksImage: true}, want: temppod.OtherError, isSlow: true,
		},
		"a busy runtime": {
			progress: waitingFor("CreateContainerError", "context deadline exceeded"), want: temppod.OtherError, isSlow: true,
		},
		"a full disk":  {progress: waitingFor("CreateContainerError", "no space left on device"), want: temppod.FullDisk},
		"no sandbox":   {want: temppod.NoSandbox, isSlow: true},
		"no container": {progress: kubelet.StartProgress{HasSandbox: true}, want: temppod.NoContainer, isSlow: true},

		"a mount point that a read-only mount lacks": {progress: mountError, missing: []string{"/srv/outer/inner"}, want: temppod.ManifestError},
		"a mount point that a writable mount has":    {progress: mountError, edits: writable, want: temppod.ManifestError},
		"a mount point that a writable mount lacks": {
			progress: mountError, edits: writable, missing: []string{"/srv/outer/inner"}, want: temppod.OtherError,
		},
		"a mount point in a hidden directory": {
			progress: mountError, edits: append([]string{"/srv/outer", "/home/outer"}, writable...), want: temppod.OtherError,
		},
		"a hidden mount without a mount point": {progress: mountError, edits: []string{"/srv/inner", "/home/inner"}, want: temppod.ManifestError},
		"a working directory that a writable mount lacks": {
			progress: mountError, edits: []string{"    command:", "    workingDir: /outer/inner/work\n    command:"},
			missing: []string{"/srv/inner/work"}, want: temppod.OtherError,
		},
		"the secrets of CRI-O in a writable /var/run": {
			progress: mountError, edits: []string{"/outer/inner", "/var/run"}, missing: []string{"/srv/inner/secrets"}, want: temppod.OtherError,
		},
		"an omitted mount": {
			progress: mountError, edits: []string{"/srv/inner}", "/srv/inner, type: FileOrCreate}"}, missing: []string{"/srv/inner"},
			want: temppod.OtherError,
		},
		"another Pod that writes to the host": {progress: mountError, other: pluginYAML, want: temppod.OtherError},
		"a sidecar that writes to the host": {
			progress: mountError, want: temppod.OtherError,
			edits: []string{"  volumes: [", "  - {name: side, image: side, volumeMounts: [{name: own, mountPath: /own}]}\n" +
				"  volumes: [{name: own, hostPath: {path: /srv/own}}, "},
		},
		"a sidecar that writes to its Pod": {
			progress: mountError, want: temppod.ManifestError,
			edits: []string{"  volumes: [", "  - {name: side, image: side, volumeMounts: [{name: own, mountPath: /own}]}\n" +
				"  volumes: [{name: own, emptyDir: {}}, "},
		},
		"a check command with a mount error":  {progress: mountError, edits: checked, want: temppod.ManifestError},
		"a check command without its program": {exit: missingProgram, edits: checked, want: temppod.OtherError},
		"a program that only the entrypoint finds": {
			exit: missingProgram, edits: []string{"command:", "args:"}, want: temppod.OtherError,
		},
		"an entrypoint with a mount error": {
			progress: mountError, edits: []string{"command:", "args:"}, want: temppod.ManifestError,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, m := newRehearser(t)
				m.progress, m.missing, m.running = tt.progress, tt.missing, []string{versionContainer, "check"}
				if tt.exit.Code != 0 {
					m.exits = map[string]kubelet.Exit{versionContainer: tt.exit, "check": tt.exit}
				}
				incoming := []render.Manifest{parse(t, unstartedYAML, tt.edits...)}
				if tt.other != "" {
					incoming = append(incoming, parse(t, tt.other))
				}
				started := time.Now()
				result := run(t, r, incoming...)[0]
				if result.Verdict != temppod.Inconclusive || result.HasRun || result.FailedStart == nil || result.FailedStart.Obstacle != tt.want {
					t.Fatalf("result = %+v with %+v, want the obstacle %d", result, result.FailedStart, tt.want)
				}
				if got, want := result.FailedStart.ImplicatesManifest(), tt.want == temppod.ManifestError; got != want {
					t.Errorf("ImplicatesManifest() = %t, want %t", got, want)
				}
				if took := time.Since(started); (took >= temppod.Timeout) != tt.isSlow {
					t.Errorf("the result took %s of virtual time", took)
				}
			})
		})
	}
}

func TestRehearser_JudgesOnlyTheStartOfTheFirstContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newRehearser(t)
		m.exits = map[string]kubelet.Exit{temppod.EtcdContainer: {Code: 128, Reason: "StartError", Message: "runs as root"}}
		if result := run(t, r, parse(t, apiServerYAML))[0]; !result.HasRun || result.FailedStart != nil {
			t.Errorf("result = %+v, want a container that has run", result)
		}
	})
}

// stagedMachine gives each temporary Pod the next state of a list. After the last one, containers run.
type stagedMachine struct {
	*machine
	stages []kubelet.StartProgress
	pods   []*corev1.Pod
}

func (m *stagedMachine) ObserveStart(_ context.Context, manifest render.Manifest, _ string) kubelet.StartProgress {
	if !slices.Contains(m.pods, manifest.Pod) {
		m.pods = append(m.pods, manifest.Pod)
	}
	if len(m.pods) > len(m.stages) {
		return kubelet.StartProgress{IsRunning: true}
	}
	return m.stages[len(m.pods)-1]
}

func TestRehearser_RunStartTest(t *testing.T) {
	const scheduler = "kube-system/kube-scheduler"
	type stages = []kubelet.StartProgress
	createError := waitingFor("CreateContainerError", "no such profile")
	noSandbox, noContainer := kubelet.StartProgress{IsListed: true}, kubelet.StartProgress{HasSandbox: true}
	noImage := kubelet.StartProgress{HasSandbox: true, LacksImage: true}
	fullDisk := waitingFor("CreateContainerError", "no space left on device")
	for name, tt := range map[string]struct {
		suspect string
		stages  stages
		setUp   func(*machine)
		// want has a part of the failure.
		want     StartTest
		wantPods int
	}{
		"a container runs":            {want: StartTest{HasRun: true}, wantPods: 1},
		"no sandbox":                  {stages: stages{noSandbox}, want: StartTest{Failure: "no sandbox"}, wantPods: 1},
		"a full disk":                 {stages: stages{fullDisk}, want: StartTest{Failure: "no space"}, wantPods: 1},
		"an error of one manifest":    {stages: stages{createError}, want: StartTest{HasRun: true}, wantPods: 2},
		"a missing image":             {stages: stages{noImage}, want: StartTest{HasRun: true}, wantPods: 2},
		"errors of all manifests":     {stages: stages{createError, createError}, wantPods: 2},
		"an error that is not shown":  {stages: stages{noContainer}, wantPods: 1},
		"a full node":                 {setUp: func(m *machine) { m.pods = 110 }},
		"a kubelet that is not there": {setUp: func(m *machine) { m.unreachable = errors.New("refused") }, want: StartTest{Failure: "refused"}},

		"a suspect runs":               {suspect: scheduler, want: StartTest{HasRun: true}, wantPods: 1},
		"a suspect has an error":       {suspect: scheduler, stages: stages{createError}, want: StartTest{Failure: "profile", Pod: scheduler}, wantPods: 1},
		"a suspect gets no container":  {suspect: scheduler, stages: stages{noContainer}, want: StartTest{Failure: "no container", Pod: scheduler}, wantPods: 1},
		"a suspect has lost its image": {suspect: scheduler, stages: stages{noImage}, want: StartTest{HasRun: true}, wantPods: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, plain := newRehearser(t)
				plain.running = []string{versionContainer, "kube-apiserver-version"}
				if tt.setUp != nil {
					tt.setUp(plain)
				}
				m := &stagedMachine{machine: plain, stages: tt.stages}
				r.Node = m
				// etcd does not use the host's network here, so it has no start test.
				installed := render.Manifests{parse(t, etcdYAML), parse(t, apiServerYAML), parse(t, unstartedYAML)}
				got, err := r.RunStartTest(t.Context(), installed, tt.suspect)
				isExpected := got.HasRun == tt.want.HasRun && got.Pod == tt.want.Pod &&
					(got.Failure == "") == (tt.want.Failure == "") && strings.Contains(got.Failure, tt.want.Failure)
				if err != nil || !isExpected || len(m.pods) != tt.wantPods {
					t.Fatalf("RunStartTest() = %+v, %v after %d Pods; want %+v after %d", got, err, len(m.pods), tt.want, tt.wantPods)
				}
				wantNoFiles(t, r)
				for i, pod := range m.pods {
					container := pod.Spec.Containers[0]
					isFaithful := len(container.VolumeMounts) > 0 && len(container.Command) > 2
					isHarmless := len(pod.Spec.Containers) == 1 && container.Command[1] == "--version" && container.ImagePullPolicy == corev1.PullNever
					if !isHarmless || !pod.Spec.HostNetwork || isFaithful != (i == 0 && tt.suspect != "") {
						t.Errorf("start test %d is %+v", i, pod.Spec)
					}
				}
			})
		})
	}
}

func TestHasStartTest(t *testing.T) {
	for name, edits := range map[string][]string{
		"the Pod network":   {"hostNetwork: true", "hostNetwork: false"},
		"an init container": {"  containers:", "  initContainers: [{name: init, image: init}]\n  containers:"},
		"a script":          {"[kube-scheduler, --v=2]", "[sh, -c, 'kube-scheduler --v=2']"},
		"another program":   {"kube-scheduler", "haproxy"},
	} {
		if temppod.HasStartTest(parse(t, unstartedYAML, edits...)) {
			t.Errorf("a Pod with %s has a start test", name)
		}
	}
}
