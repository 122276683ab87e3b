package rehearsal

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

// machine is a scripted kubelet, container runtime and host.
type machine struct {
	t   *testing.T
	dir string

	unreachable error
	createErr   error
	pods        int
	memory      uint64
	missing     []string
	// exits holds the result of each container by name. Other containers exit with 0, except for the servers.
	exits  map[string]kubelet.Exit
	readyz int
	// running lists further containers that do not exit.
	running []string
	// progress is the state of a container that has not exited.
	progress kubelet.StartProgress

	// started holds the Pods that the kubelet has read from the manifest directory.
	started map[string]*corev1.Pod
	killed  int
}

func (m *machine) CheckReachable(context.Context, render.Manifests) error { return m.unreachable }
func (m *machine) CountPods(context.Context) (int, error)                 { return m.pods, nil }
func (m *machine) CheckCanStart(context.Context, render.Manifest) error   { return m.createErr }
func (m *machine) AvailableMemory() (uint64, error)                       { return m.memory, nil }
func (m *machine) FreePort() (int, error)                                 { return 40000, nil }
func (m *machine) IsMissing(path string) bool                             { return slices.Contains(m.missing, path) }
func (m *machine) Get(context.Context, string) (int, error)               { return m.readyz, nil }

func (m *machine) ObserveStart(context.Context, render.Manifest, string) kubelet.StartProgress {
	return m.progress
}

func (m *machine) KillContainers(context.Context, render.Manifest) error {
	m.killed++
	return nil
}

func (m *machine) ExitedContainers(_ context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error) {
	data, err := os.ReadFile(filepath.Join(m.dir, manifest.File))
	if err != nil {
		return nil, err
	}
	pod, err := podcheck.Check(data, "cp-1")
	if err != nil {
		m.t.Fatalf("the temporary Pod is invalid: %v\n%s", err, data)
	}
	m.started[manifest.Name] = pod
	exits := map[string]kubelet.Exit{}
	for _, c := range pod.Spec.Containers {
		if exit, isScripted := m.exits[c.Name]; isScripted || !slices.Contains(slices.Concat(m.running, []string{"kube-apiserver", temppod.EtcdContainer}), c.Name) {
			exits[c.Name] = exit
		}
	}
	return exits, nil
}

// onlyPod returns the one temporary Pod that has started.
func (m *machine) onlyPod() *corev1.Pod {
	m.t.Helper()
	if len(m.started) != 1 {
		m.t.Fatalf("%d temporary Pods have started, want 1", len(m.started))
	}
	for _, pod := range m.started {
		return pod
	}
	return nil
}

func newRehearser(t *testing.T) (*Rehearser, *machine) {
	m := &machine{t: t, dir: t.TempDir(), pods: 4, memory: 1 << 30, readyz: http.StatusOK, started: map[string]*corev1.Pod{}}
	log := logrus.New()
	log.SetOutput(io.Discard)
	volumes := filepath.Join(t.TempDir(), "volumes-rehearsal")
	return &Rehearser{Runner: temppod.Runner{Dir: manifestdir.New(m.dir), Node: m, Host: m, Log: log, MaxPods: 110, VolumesDir: volumes, Heartbeat: func() {}}}, m
}

const apiServerYAML = `apiVersion: v1
kind: Pod
metadata:
  name: kube-apiserver
  namespace: kube-system
  labels: {component: kube-apiserver}
  annotations: {perch/wave: "10", note: kept}
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  containers:
  - name: server
    image: registry.k8s.io/kube-apiserver:v1.37.2
    env: [{name: EXTRA, value: "--etcd-servers=https://10.0.0.2:2379"}]
    command:
    - kube-apiserver
    - --advertise-address=10.0.0.1
    - --etcd-servers=https://127.0.0.1:2379
    - $(EXTRA)
    - --etcd_servers_overrides
    - /events#https://127.0.0.1:2382
    - --etcd-cafile=/pki/etcd/ca.crt
    - --secure-port=6443
    - --audit-log-path=/log/audit.log
    - --audit-webhook-config-file=/pki/webhook.yaml
    - --v=2
    ports: [{containerPort: 6443}]
    resources: {requests: {cpu: 250m}, limits: {memory: 4Gi}}
    readinessProbe: {tcpSocket: {port: 6443}}
    lifecycle: {preStop: {exec: {command: [drain]}}}
    volumeMounts: [{name: pki, mountPath: /pki}, {name: log, mountPath: /log}]
  volumes:
  - {name: pki, hostPath: {path: /etc/kubernetes/pki, type: Directory}}
  - {name: log, hostPath: {path: /var/log/audit, type: DirectoryOrCreate}}
  - {name: unused, hostPath: {path: /unused, type: DirectoryOrCreate}}
`

const etcdYAML = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers: [{name: etcd, image: "registry.k8s.io/etcd:3.6.16-0", command: [/bin/etcd, --data-dir=/var/lib/etcd]}]
`

const pluginYAML = `apiVersion: v1
kind: Pod
metadata: {name: plugin, namespace: kube-system}
spec:
  containers: [{name: plugin, image: "plugin:1", volumeMounts: [{name: out, mountPath: /out}]}]
  volumes: [{name: out, hostPath: {path: /etc/kubernetes/pki/plugin}}]
`

// parse returns a manifest after replacing pairs of old and new text.
func parse(t *testing.T, text string, replacements ...string) render.Manifest {
	t.Helper()
	m, err := render.Parse("", []byte(strings.NewReplacer(replacements...).Replace(text)))
	if err != nil {
		t.Fatal(err)
	}
	m.File = render.FileName(m.Namespace, m.Name)
	return m
}

// run rehearses manifests on a node with etcd, and checks that nothing is left behind.
func run(t *testing.T, r *Rehearser, incoming ...render.Manifest) Results {
	t.Helper()
	results, err := r.Run(t.Context(), Change{Incoming: incoming, Installed: render.Manifests{parse(t, etcdYAML)}})
	if err != nil {
		t.Fatal(err)
	}
	wantNoFiles(t, r)
	return results
}

func wantNoFiles(t *testing.T, r *Rehearser) {
	t.Helper()
	if entries, err := os.ReadDir(r.Dir.Path()); err != nil || len(entries) > 0 {
		t.Errorf("the manifest directory contains %v, %v", entries, err)
	}
	if _, err := os.Stat(r.VolumesDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("stat the volumes directory: %v, want it to be removed", err)
	}
}

func TestRehearser_TemporaryPodHasNoSideEffects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newRehearser(t)
		m.missing = []string{"/var/log/audit"}
		sidecar := "  - {name: sidecar, image: \"sidecar:1\"}\n  volumes:"
		if results := run(t, r, parse(t, apiServerYAML, "  volumes:", sidecar)); results[0].Verdict != temppod.Passed {
			t.Fatalf("results = %+v, want a pass", results)
		}
		pod := m.onlyPod()
		if pod.Namespace != temppod.Namespace || len(pod.Labels) > 0 || len(pod.Annotations) != 1 || pod.Spec.Priority != nil {
			t.Errorf("metadata = %+v, priority = %v", pod.ObjectMeta, pod.Spec.Priority)
		}
		if pod.Spec.RestartPolicy != corev1.RestartPolicyNever || pod.Spec.ActiveDeadlineSeconds == nil || m.killed != 1 {
			t.Errorf("the Pod does not end: %+v", pod.Spec)
		}
		commands := map[string]string{}
		for _, c := range pod.Spec.Containers {
			commands[c.Name] = strings.Join(c.Command, " ")
			// A limit without a request would be a request.
			request, hasRequest := c.Resources.Requests[corev1.ResourceMemory]
			keepsOnlyLimit := hasRequest && request.IsZero() && len(c.Resources.Requests) == 1 && c.Resources.Limits.Memory().String() == "4Gi"
			hasNoResources := c.Name == temppod.EtcdContainer && len(c.Resources.Requests)+len(c.Resources.Limits) == 0
			if len(c.Ports) > 0 || (!keepsOnlyLimit && !hasNoResources) || c.ReadinessProbe != nil || c.Lifecycle != nil {
				t.Errorf("container %s = %+v", c.Name, c)
			}
			for _, mount := range c.VolumeMounts {
				if volume := findVolume(pod, mount.Name); volume.HostPath != nil && (!mount.ReadOnly || volume.Name != "pki") {
					t.Errorf("container %s can write to or create %s", c.Name, volume.HostPath.Path)
				}
			}
		}
		want := "kube-apiserver --etcd-servers=unix:///perch-rehearsal/client:0 --bind-address=127.0.0.1 --secure-port=40000 " +
			"--audit-log-path=/perch-rehearsal/audit.log --advertise-address=10.0.0.1 --v=2"
		if commands["kube-apiserver"] != want {
			t.Errorf("command = %q, want %q", commands["kube-apiserver"], want)
		}
		original := parse(t, apiServerYAML).Pod.Spec.Containers[0].Command
		if want := "kube-apiserver --version " + strings.Join(original[1:], " "); commands["kube-apiserver-version"] != want {
			t.Errorf("command = %q, want %q", commands["kube-apiserver-version"], want)
		}
		if len(commands) != 3 || !strings.HasPrefix(commands[temppod.EtcdContainer], "/bin/etcd ") || len(pod.Spec.Volumes) != 3 {
			t.Errorf("commands = %q, volumes = %v", commands, pod.Spec.Volumes)
		}
	})
}

func TestRehearser_Verdicts(t *testing.T) {
	exits := func(container string, code int32, log string) func(*machine) {
		return func(m *machine) {
			m.exits = map[string]kubelet.Exit{container: {Code: code, Reason: "Error", Log: log}}
		}
	}
	const missingFile = `E0102 03:04:05.000000       1 run.go:72] "command failed" err="open /pki/plugin/a: no such file or directory"` + "\n"
	for _, c := range []struct {
		name       string
		edit       []string
		withPlugin bool
		prepare    func(*machine)
		want       temppod.Verdict
		message    string
		output     string
		startsNone bool
	}{
		{name: "an unknown flag is public", prepare: exits("kube-apiserver-version", 1, "Usage:\n  many flags\nError: unknown flag: --x\n"),
			want: temppod.Failed, message: "kube-apiserver rejected its arguments: unknown flag: --x"},
		{name: "an error about a file is private", prepare: exits("kube-apiserver", 1, "W connection refused\n"+missingFile),
			want: temppod.Failed, message: "kube-apiserver exited with code 1", output: "open /pki/plugin/a: no such file or directory"},
		{name: "another Pod may provide the file", withPlugin: true, prepare: exits("kube-apiserver", 1, missingFile),
			want: temppod.Inconclusive, message: "possibly only", output: "open /pki/plugin/a: no such file or directory"},
		{name: "another Pod does not excuse other errors", withPlugin: true, prepare: exits("kube-apiserver", 1, "Error: bad policy\n"),
			want: temppod.Failed, message: "code 1", output: "bad policy"},
		{name: "a sidecar may provide the file", prepare: exits("kube-apiserver", 1, missingFile),
			edit: []string{"  volumes:", "  - {name: s, image: \"s:1\", volumeMounts: [{name: pki, mountPath: /p}]}\n  volumes:"},
			want: temppod.Inconclusive, message: "possibly only", output: "open /pki/plugin/a: no such file or directory"},
		{name: "a write to a read-only mount", prepare: exits("kube-apiserver", 1, "Error: open /pki/a: read-only file system\n"),
			want: temppod.Inconclusive, message: "possibly only", output: "open /pki/a: read-only file system"},
		{name: "an unreadable generated file", prepare: exits("kube-apiserver", 1, "Error: open /perch-rehearsal-files/tokens.csv: permission denied\n"),
			want: temppod.Inconclusive, message: "possibly only", output: "open /perch-rehearsal-files/tokens.csv: permission denied"},
		{name: "a crash", prepare: exits("kube-apiserver", 2, ""), want: temppod.Inconclusive, message: "code 2"},
		{name: "a termination", prepare: exits("kube-apiserver-version", 2, ""), want: temppod.Inconclusive, message: "code 2"},
		{name: "a kill", prepare: exits("kube-apiserver-version", 137, ""), want: temppod.Inconclusive, message: "code 137"},
		{name: "etcd exits", prepare: exits(temppod.EtcdContainer, 1, ""), want: temppod.Inconclusive, message: "temporary etcd"},
		{name: "never ready", prepare: func(m *machine) { m.readyz = 500 }, want: temppod.Inconclusive, message: "no result after 30s: the API server's /readyz returns 500"},
		{name: "the runtime cannot create a container", prepare: func(m *machine) { m.readyz, m.createErr = 500, errors.New("CreateContainerError: no program") },
			want: temppod.Inconclusive, message: "no result after 30s: CreateContainerError: no program"},
		{name: "anonymous requests are off", prepare: func(m *machine) { m.readyz = 401 }, want: temppod.Passed, message: "became ready"},

		{name: "a missing hostPath", prepare: func(m *machine) { m.missing = []string{"/etc/kubernetes/pki"} },
			want: temppod.Failed, message: `volume "pki" refers to /etc/kubernetes/pki, which does not exist`, startsNone: true},
		{name: "a missing hostPath that another Pod may create", withPlugin: true, prepare: func(m *machine) { m.missing = []string{"/etc/kubernetes/pki"} },
			want: temppod.Passed, message: "became ready"},
		{name: "a missing file of a removed flag", prepare: func(m *machine) { m.missing = []string{"/etc/kubernetes/pki/etcd/ca.crt"} },
			want: temppod.Failed, message: "--etcd-cafile refers to /etc/kubernetes/pki/etcd/ca.crt", startsNone: true},
		{name: "too many Pods", prepare: func(m *machine) { m.pods = 108 }, want: temppod.Inconclusive, message: "the node is full", startsNone: true},
		{name: "too little memory", prepare: func(m *machine) { m.memory = 200 << 20 }, want: temppod.Inconclusive, message: "accepted its arguments, but was not started"},
		{name: "a kubelet that terminates no Pods", prepare: func(m *machine) { m.unreachable = kubelet.ErrInitializing },
			want: temppod.Inconclusive, message: kubelet.ErrInitializing.Error(), startsNone: true},
		{name: "init containers", edit: []string{"  containers:", "  initContainers: [{name: i, image: \"i:1\"}]\n  containers:"},
			want: temppod.Inconclusive, message: "init containers", startsNone: true},
		{name: "a script", edit: []string{"    - kube-apiserver\n", "    - /start.sh\n"}, want: temppod.Inconclusive, message: "a script", startsNone: true},
		{name: "a flag that cancels --version", edit: []string{"--v=2", "--version=false"}, want: temppod.Inconclusive, message: "--version", startsNone: true},
		{name: "a flag with an unknown name", edit: []string{"--v=2", "--$(NAME)=1"}, want: temppod.Inconclusive, message: "only the kubelet", startsNone: true},
		{name: "labels in the environment", edit: []string{`value: "--etcd-servers=https://10.0.0.2:2379"`, `valueFrom: {fieldRef: {fieldPath: "metadata.labels['a']"}}`, "    - $(EXTRA)\n", ""},
			want: temppod.Inconclusive, message: "labels", startsNone: true},
		{name: "a network volume", edit: []string{"hostPath: {path: /var/log/audit, type: DirectoryOrCreate}", "nfs: {server: a, path: /b}"},
			want: temppod.Inconclusive, message: `volume "log"`, startsNone: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, m := newRehearser(t)
				if c.prepare != nil {
					c.prepare(m)
				}
				incoming := render.Manifests{parse(t, apiServerYAML, c.edit...)}
				if c.withPlugin {
					incoming = append(incoming, parse(t, pluginYAML))
				}
				results := run(t, r, incoming...)
				if len(results) != 1 || results[0].Verdict != c.want || !strings.Contains(results[0].Message, c.message) || results[0].Output != c.output {
					t.Fatalf("results = %+v, want %s with message %q and output %q", results, c.want, c.message, c.output)
				}
				if c.output != "" && strings.Contains(results[0].Message, c.output) {
					t.Errorf("the message contains private output: %s", results[0].Message)
				}
				if (len(m.started) == 0) != c.startsNone {
					t.Errorf("%d temporary Pods have started", len(m.started))
				}
			})
		})
	}
}

func TestRehearser_ChecksOnlyArgumentsWithoutEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newRehearser(t)
		results, err := r.Run(t.Context(), Change{Incoming: render.Manifests{parse(t, apiServerYAML)}})
		if err != nil || results[0].Verdict != temppod.Passed || len(m.onlyPod().Spec.Containers) != 1 {
			t.Errorf("Run() = %+v, %v with containers %v", results, err, m.onlyPod().Spec.Containers)
		}
	})
}

func TestRehearser_CheckCommandOutputIsPrivateOnlyWithSecrets(t *testing.T) {
	for _, isSecret := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r, m := newRehearser(t)
			m.exits = map[string]kubelet.Exit{"check": {Code: 1, Log: "line 3: unknown keyword\n"}}
			directory := configmap.Directory{Files: []configmap.File{{Path: "a.cfg", Mode: 0o644, Data: []byte("a"), Secret: isSecret}}}
			manifest := parse(t, pluginYAML, "/etc/kubernetes/pki/plugin", configmap.Root+"/"+directory.Digest(),
				"kube-system}", "kube-system, annotations: {perch/check-command: plugin -c '/out/a b'}}")
			manifest.Volumes = []configmap.Directory{directory}

			result := run(t, r, manifest)[0]
			if result.Verdict != temppod.Failed || strings.Contains(result.Message, "unknown keyword") == isSecret || (result.Output != "") != isSecret {
				t.Errorf("with a Secret: %t; result = %+v", isSecret, result)
			}
			spec := m.onlyPod().Spec
			if path := spec.Volumes[0].HostPath.Path; filepath.Dir(path) != r.VolumesDir || !slices.Equal(spec.Containers[0].Command, []string{"plugin", "-c", "/out/a b"}) {
				t.Errorf("the Pod mounts %s and runs %q", path, spec.Containers[0].Command)
			}
		})
	}
}

func TestRehearser_RemovesLeftoversOnlyOfEndedProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRehearser(t)
		other, err := manifestdir.New(r.Dir.Path()).LockRehearsal()
		if err != nil {
			t.Fatal(err)
		}
		file := "a" + manifestdir.RehearsalExtension
		if err := errors.Join(other.Write(render.Manifest{File: file, Data: []byte(etcdYAML)}), os.Mkdir(r.VolumesDir, 0o700),
			os.WriteFile(filepath.Join(r.Dir.Path(), ".b"+manifestdir.RehearsalExtension+"123"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if scan, err := r.Dir.Scan(); err != nil || len(scan.Pods())+len(scan.UnmanagedFiles(nil)) > 0 {
			t.Errorf("Scan() = %v, %v; want it to omit the temporary Pod", scan, err)
		}
		r.RemoveLeftovers()
		began := time.Now()
		results, err := r.Run(t.Context(), Change{Incoming: render.Manifests{parse(t, etcdYAML)}})
		if err != nil || results[0].Verdict != temppod.Inconclusive || time.Since(began) < temppod.LockTimeout {
			t.Errorf("Run() = %+v, %v; want it to wait for the other process and give up", results, err)
		}
		if _, err := os.Stat(filepath.Join(r.Dir.Path(), file)); err != nil {
			t.Errorf("the manifest of the other process: %v", err)
		}
		if err := other.Unlock(); err != nil {
			t.Fatal(err)
		}
		r.RemoveLeftovers()
		wantNoFiles(t, r)
	})
}

func TestRehearser_CleansUpWhenCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newRehearser(t)
		m.readyz = http.StatusInternalServerError
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		change := Change{Incoming: render.Manifests{parse(t, apiServerYAML)}, Installed: render.Manifests{parse(t, etcdYAML)}}
		if _, err := r.Run(ctx, change); !errors.Is(err, context.DeadlineExceeded) || m.killed != 1 {
			t.Errorf("Run() = %v after killing %d Pods", err, m.killed)
		}
		wantNoFiles(t, r)
	})
}
