//go:build e2e

package singlenode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

const wayBackEtcd = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 1
  containers:
  - name: etcd
    image: %s
    command: [etcd, --data-dir=/data, "--listen-client-urls=%[2]s", "--advertise-client-urls=%[2]s", "--listen-peer-urls=%[3]s", --log-level=info]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: %[4]q}}]
`

const wayBackKustomization = `namespace: kube-system
resources: [etcd.yaml, store.yaml, web.yaml]
configMapGenerator: [{name: settings, literals: [version=good]}]
secretGenerator: [{name: token, files: [token.sops.yaml]}]
`

// wayBackNode has the kubelet, the runtime, the manifests and perch's state on one small ext4 disk. It runs etcd, which
// provides the start test, and the Pods store and web, of which the latter needs everything that a Pod can need.
type wayBackNode struct {
	disk, volumes, hostFile string
	goodCommit              string
	badCommits              int
}

func newWayBackNode(t *testing.T, name string) (*rig, *wayBackNode) {
	t.Helper()
	w := &wayBackNode{disk: mountExt4(t)}
	otherDisk := os.TempDir()
	t.Setenv("TMPDIR", w.disk)
	r := newRig(t, node.Options{Name: name, Standalone: true})
	t.Setenv("TMPDIR", otherDisk)
	t.Cleanup(func() {
		if err := os.RemoveAll(visibleDir(r)); err != nil {
			t.Error(err)
		}
	})
	r.state = filepath.Join(w.disk, "state")
	r.configure("deadline: 20s, soak: 2s")
	r.reconfigure("etcd: {", "etcd: {mode: none, ")
	r.reconfigure("state: {", fmt.Sprintf("secrets: {identities: [%q]}\nstate: {", r.ageKey()))
	testutil.Run(r, "install", "-m", "600", "../../../internal/sops/testdata/keys/age.txt", r.ageKey()).Want(0)
	cutOffRegistries(r)
	var err error
	if w.volumes, err = r.n.MountVolumes(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.hostFile = writeVisibleFile(r, "host-file", "content")

	loopback := func() string { return fmt.Sprintf("http://127.0.0.1:%d", r.freePort()) }
	r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeSelector: {}}]\n")
	r.put("base/kustomization.yaml", wayBackKustomization)
	r.put("base/etcd.yaml", fmt.Sprintf(wayBackEtcd, node.Etcd36, loopback(), loopback(), t.TempDir()))
	r.put("base/store.yaml", appPod("store", 10, r.freePort()))
	r.put("base/web.yaml", appPod("web", 20, r.freePort()))
	r.putEncrypted("base/token.sops.yaml", "secret: good\n")
	r.editPod("web", func(pod *corev1.Pod, c *corev1.Container) {
		c.Image = node.App2
		mountHostPath(pod, c, w.hostFile, "/host-file", corev1.HostPathFile)
		settings := corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: "settings"}}
		pod.Spec.Volumes = append(pod.Spec.Volumes,
			corev1.Volume{Name: "settings", VolumeSource: corev1.VolumeSource{ConfigMap: &settings}},
			corev1.Volume{Name: "token", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "token"}}})
		c.VolumeMounts = append(c.VolumeMounts,
			corev1.VolumeMount{Name: "settings", MountPath: "/settings"}, corev1.VolumeMount{Name: "token", MountPath: "/token"})
	})
	r.bootstrap()
	r.stop()
	w.goodCommit = r.git.Head()
	return r, w
}

func mountExt4(t *testing.T) string {
	t.Helper()
	image := filepath.Join(t.TempDir(), "disk.img")
	dir, err := os.MkdirTemp("", "disk") // The paths of the node's sockets must be short.
	if err != nil {
		t.Fatal(err)
	}
	testutil.Run(t, "mkfs.ext4", "-q", "-N", "8000", image, "1g").Want(0)
	testutil.Run(t, "mount", "-o", "loop", image, dir).Want(0)
	t.Cleanup(func() { testutil.Run(t, "sh", "-c", `umount -l "$0" && rmdir "$0"`, dir).Want(0) })
	return dir
}

// cutOffRegistries sends every pull to a closed port of this machine.
func cutOffRegistries(r *rig) {
	const script = `mkdir -p "$0/registries/_default" &&
echo 'server = "http://127.0.0.1:1"' > "$0/registries/_default/hosts.toml" &&
printf '[plugins."io.containerd.cri.v1.images".registry]\nconfig_path = "%s/registries"\n' "$0" >> "$0/containerd.toml"`
	testutil.Run(r, "sh", "-c", script, r.n.Dir).Want(0)
	r.n.StopContainerd()
	if err := r.n.StartContainerd(r.Context()); err != nil {
		r.Fatal(err)
	}
}

// pushBadCommit pushes a good version of store, and a version of web that is never ready and needs nothing of the old one.
func (w *wayBackNode) pushBadCommit(r *rig) string {
	w.badCommits++
	note := fmt.Sprintf("--note=bad-%d", w.badCommits)
	r.edit("base/store.yaml", "--note=1", note)
	r.editPod("web", func(pod *corev1.Pod, c *corev1.Container) {
		c.Image = node.App1
		c.Command = append(c.Command, "--unready", note)
		c.VolumeMounts = nil
		pod.Spec.Volumes = nil
	})
	r.put("base/kustomization.yaml", "resources: [etcd.yaml, store.yaml, web.yaml]\n")
	return r.pushed("Break web")
}

// awaitBadPod returns once the bad version of web is running.
func (w *wayBackNode) awaitBadPod(r *rig) {
	r.untilEvery(200*time.Millisecond, 2*time.Minute, "the bad Pod is running", func() bool {
		pods, err := r.podsNow()
		web := pods["web"]
		return err == nil && web.Status.Phase == corev1.PodRunning && slices.Contains(web.Spec.Containers[0].Command, "--unready")
	})
}

// awaitRecovery waits until the node has rolled a commit back without any help, and then reverts that commit.
func (w *wayBackNode) awaitRecovery(r *rig, commit string) {
	r.until(8*time.Minute, "the commit is rolled back", func() bool {
		s := r.status()
		isDeferred := slices.ContainsFunc(s.Deferred, func(d struct{ Digest, Commit, Reason string }) bool { return d.Commit == commit })
		return s.InFlight == nil && (isDeferred || r.rejected(commit))
	})
	r.allReady()
	if pods := fmt.Sprint(r.pods()); len(r.pods()) != 3 || strings.Contains(pods, "--note=bad") {
		r.Errorf("the node does not run the good Pods: %s", pods)
	}
	r.git.Git("read-tree", "--reset", "-u", w.goodCommit)
	w.goodCommit = r.pushed("Revert")
	r.until(time.Minute, "the revert is confirmed", func() bool { return r.confirmed(w.goodCommit) })
	for _, dir := range []string{r.n.ManifestDir, r.state} {
		if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 {
			r.Errorf("reserved or temporary files are left: %v", left)
		}
	}
}

// loss takes something away that a rollback needs, and returns the function that gives it back.
type loss func(*rig, *wayBackNode) (giveBack func() error)

// fillsDisk keeps taking what becomes free, as a runaway log does.
func fillsDisk(fill func(testutil.SmallDisk, testing.TB)) loss {
	return func(r *rig, w *wayBackNode) func() error {
		disk := testutil.SmallDisk(w.disk)
		fill(disk, r)
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				case <-r.Context().Done():
					return
				case <-time.After(20 * time.Millisecond):
					fill(disk, r)
				}
			}
		}()
		return func() error {
			close(stop)
			<-stopped
			disk.Free(r)
			return nil
		}
	}
}

func losesImage(name string) loss {
	return func(r *rig, _ *wayBackNode) func() error {
		restore, err := r.n.RemoveImage(r.Context(), name)
		if err != nil {
			r.Fatal(err)
		}
		return restore
	}
}

func moveAway(r *rig, path string) (giveBack func() error) {
	if err := os.Rename(path, path+".away"); err != nil {
		r.Fatal(err)
	}
	return func() error { return os.Rename(path+".away", path) }
}

func loseHostFile(r *rig, w *wayBackNode) func() error { return moveAway(r, w.hostFile) }
func loseKey(r *rig, _ *wayBackNode) func() error      { return moveAway(r, r.ageKey()) }

// loseVolumes removes the files of the ConfigMap and the Secret, which only the agent can bring back.
func loseVolumes(r *rig, w *wayBackNode) func() error {
	dirs, err := filepath.Glob(filepath.Join(w.volumes, "*"))
	for _, dir := range dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil || len(dirs) == 0 {
		r.Fatalf("remove the volumes %q: %v", dirs, err)
	}
	return func() error { return nil }
}

func loseKeyAndVolumes(r *rig, w *wayBackNode) func() error {
	restoreKey := loseKey(r, w)
	loseVolumes(r, w)
	return restoreKey
}

func loseKubelet(r *rig, _ *wayBackNode) func() error {
	r.n.StopKubelet()
	return func() error { return r.n.StartKubelet(r.Context()) }
}

func loseRuntime(r *rig, _ *wayBackNode) func() error {
	r.n.StopContainerd()
	return func() error { return r.n.StartContainerd(r.Context()) }
}
