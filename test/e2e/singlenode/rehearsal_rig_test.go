//go:build e2e

package singlenode

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// stage is a node that runs kubeadm's manifests, with a repository that contains them unchanged.
type stage struct {
	apiServer *node.Absence
	volumes   string
	// goodCommit is the commit that the node runs.
	goodCommit string
	// hasLoopbackKubelet is true for the older kubelets, which the framework binds to loopback. No API server reaches them.
	hasLoopbackKubelet bool
	// hasCanary is true if etcd has an encrypted Secret with that name.
	hasCanary bool

	mutex         sync.Mutex
	notifications strings.Builder
}

func newStage(t *testing.T, options node.Options) (*rig, *stage) {
	t.Helper()
	r := newRig(t, options)
	s := setUpStage(t, r, func(manifest []byte) []byte { return manifest })
	s.hasLoopbackKubelet = options.OldestStack
	return r, s
}

// setUpStage starts kubeadm's manifests after passing them through edit.
func setUpStage(t *testing.T, r *rig, edit func(manifest []byte) []byte) *stage {
	t.Helper()
	s := &stage{}
	var err error
	if s.volumes, err = r.n.MountVolumes(t.Context()); err != nil {
		t.Fatal(err)
	}
	key, err := os.ReadFile("../../../internal/sops/testdata/keys/age.txt")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(r.ageKey(), key, 0o600); err != nil {
		t.Fatal(err)
	}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		_, _ = io.Copy(&s.notifications, request.Body)
	}))
	t.Cleanup(receiver.Close)
	r.reconfigure("state: {", fmt.Sprintf("notifications: [{url: %q}]\nsecrets: {identities: [%q]}\nstate: {", receiver.URL, r.ageKey()))
	r.reconfigure("@every 2s", `@every 1h", jitter: "0s`) // The test triggers each poll.

	r.runsWhatKubeadmWrote(edit)
	if err := r.n.GrantKubeletClient(t.Context()); err != nil {
		t.Fatal(err)
	}
	manifests := r.manifests()
	for file, content := range manifests {
		r.put("base/"+file, content)
	}
	r.put("base/kustomization.yaml", "resources:\n- "+strings.Join(slices.Sorted(maps.Keys(manifests)), "\n- ")+"\n")
	r.put("node/kustomization.yaml", "components:\nresources:\n- ../base\n")
	r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- {path: node, nodeSelector: {}}\n")
	s.apiServer = node.WatchAbsence(t.Context(), r.n.APIServerReady)
	t.Cleanup(s.apiServer.Close)
	return s
}

func (s *stage) sentNotifications() string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.notifications.String()
}

// startAgent starts the agent and waits for its first sync.
func (r *rig) startAgent() {
	r.Helper()
	r.start()
	r.until(2*time.Minute, "the agent has synced", func() bool {
		code, out := r.perch("sync", "--wait")
		return code == 0 || (code == 4 && !strings.Contains(out, "no agent"))
	})
}

// confirm pushes the working tree and waits until the node runs it.
func (s *stage) confirm(r *rig, subject string) {
	r.Helper()
	s.goodCommit = r.pushed(subject)
	if code, out := r.perch("sync", "--wait"); code != 0 {
		r.Fatalf("perch sync --wait exited with %d:\n%s", code, out)
	}
}

// reset restores the working tree to the commit that the node runs.
func (s *stage) reset(r *rig) {
	r.git.Git("read-tree", "--reset", "-u", s.goodCommit)
	r.git.Git("clean", "-fdq")
}

// watchControlPlane returns a function that checks that no request has failed, no container has restarted and no manifest
// has changed in the meantime.
func (s *stage) watchControlPlane(r *rig) (check func()) {
	began := time.Now()
	containers := r.realContainers()
	manifests := r.manifests()
	return func() {
		r.Helper()
		if from, to := s.apiServer.Gap(began); !from.IsZero() {
			r.Errorf("requests to the API server failed from %s to %s: %v", from, to, s.apiServer.FirstError(began))
		}
		if after := r.realContainers(); !slices.Equal(after, containers) {
			r.Errorf("containers = %q, want %q", after, containers)
		}
		if !maps.Equal(r.manifests(), manifests) {
			r.Errorf("the manifest directory has changed: %q", slices.Sorted(maps.Keys(r.manifests())))
		}
		if files := r.rehearsalFiles(s); len(files) > 0 {
			r.Errorf("the rehearsal left %q", files)
		}
	}
}

// realContainers returns the running containers that are not part of a rehearsal.
func (r *rig) realContainers() []string { return r.runningContainers(false) }

// temporaryContainers returns the running containers that are part of a rehearsal.
func (r *rig) temporaryContainers() []string { return r.runningContainers(true) }

func (r *rig) runningContainers(temporary bool) (names []string) {
	r.Helper()
	containers, err := r.n.Containers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	for _, c := range containers {
		isTemporary := c.Labels["io.kubernetes.pod.namespace"] == "perch-rehearsal"
		if c.State == runtimeapi.ContainerState_CONTAINER_RUNNING && isTemporary == temporary {
			names = append(names, c.Metadata.Name+" "+c.Id)
		}
	}
	slices.Sort(names)
	return names
}

// rehearsalFiles returns the manifests and the volumes directory of temporary Pods.
func (r *rig) rehearsalFiles(s *stage) []string {
	manifests, _ := filepath.Glob(filepath.Join(r.n.ManifestDir, "*.perch-rehearsal*"))
	volumes, _ := filepath.Glob(filepath.Join(s.volumes, "rehearsal"))
	return append(manifests, volumes...)
}

// editPod edits the manifest of a component in the repository.
func (r *rig) editPod(name string, edit func(*corev1.Pod, *corev1.Container)) {
	r.Helper()
	file := "base/" + name + ".yaml"
	data, err := os.ReadFile(filepath.Join(r.git.Dir, file))
	if err != nil {
		r.Fatal(err)
	}
	var pod corev1.Pod
	if err := yaml.Unmarshal(data, &pod); err != nil {
		r.Fatal(err)
	}
	edit(&pod, &pod.Spec.Containers[0])
	if data, err = yaml.Marshal(pod); err != nil {
		r.Fatal(err)
	}
	r.put(file, string(data))
}

func (r *rig) appendFlags(name string, flags ...string) {
	r.Helper()
	r.editPod(name, func(_ *corev1.Pod, c *corev1.Container) { c.Command = append(c.Command, flags...) })
}

// useExample adds a kustomize component from the examples to the node's overlay.
func (r *rig) useExample(example, dir string) {
	r.Helper()
	if err := os.CopyFS(filepath.Join(r.git.Dir, dir), os.DirFS("../../../examples/"+example)); err != nil {
		r.Fatal(err)
	}
	r.edit("node/kustomization.yaml", "components:\n", "components:\n- ../"+dir+"\n")
}

// mountConfigMap gives the API server a file of the node's overlay in /etc/NAME.
func (r *rig) mountConfigMap(name, file string) {
	r.Helper()
	r.edit("node/kustomization.yaml", "resources:\n", "configMapGenerator: [{name: "+name+", namespace: kube-system, files: ["+file+"]}]\nresources:\n")
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) {
		source := corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: name}}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/etc/" + name})
	})
}

// encryptFile gives the API server an encryption configuration from a Secret.
func (r *rig) encryptFile(plaintext string) {
	r.Helper()
	r.useExample("secrets/encryption-at-rest", encryptionFolder)
	r.putEncrypted(filepath.Join(encryptionFolder, "encryption.sops.yaml"), plaintext)
}

// addHaproxy adds a load balancer that runs this machine's haproxy, with the check command of the example. It returns its address.
func (r *rig) addHaproxy() string {
	r.Helper()
	haproxy, err := built.Haproxy()
	if err != nil {
		r.Fatal(err)
	}
	var example corev1.Pod
	data, err := os.ReadFile("../../../examples/configmaps/load-balancer/haproxy.yaml")
	if err != nil {
		r.Fatal(err)
	}
	if err := yaml.Unmarshal(data, &example); err != nil {
		r.Fatal(err)
	}
	port := r.freePort()
	address := fmt.Sprintf("%s:%d", r.n.IP, port)
	r.put("haproxy/haproxy.cfg", fmt.Sprintf(balancerConfig, address, r.n.IP, r.n.APIServer))
	r.put("haproxy/kustomization.yaml", "namespace: kube-system\nresources: [pod.yaml]\nconfigMapGenerator: [{name: haproxy, files: [haproxy.cfg]}]\n")
	r.put("haproxy/pod.yaml", fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: haproxy, annotations: {perch/check-command: %q}}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 1
  containers:
  - name: haproxy
    image: perch.test/app:1
    command: [haproxy, -db, -f, /usr/local/etc/haproxy/haproxy.cfg]
    env:
    - {name: PATH, value: /haproxy/usr/sbin}
    - {name: LD_LIBRARY_PATH, value: /haproxy/usr/lib/x86_64-linux-gnu:/haproxy/usr/lib/aarch64-linux-gnu}
    readinessProbe: {tcpSocket: {port: %d}, periodSeconds: 1}
    volumeMounts:
    - {name: config, mountPath: /usr/local/etc/haproxy}
    - {name: haproxy, mountPath: /haproxy, readOnly: true}
    - {name: lib, mountPath: /lib, readOnly: true}
    - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
  - {name: config, configMap: {name: haproxy}}
  - {name: haproxy, hostPath: {path: %s}}
  - {name: lib, hostPath: {path: /usr/lib}}
  - {name: lib64, hostPath: {path: /usr/lib64}}
`, example.Annotations["perch/check-command"], port, haproxy))
	r.edit("node/kustomization.yaml", "resources:\n", "resources:\n- ../haproxy\n")
	return address
}

// rehearsedPod is an entry in the output of perch plan --rehearse -o json.
type rehearsedPod struct {
	Pod, Verdict, Message, Output string
	Checks                        []rehearsedCheck
}

type rehearsedCheck struct{ Name, Verdict, Message string }

// hasPassed reports whether a Pod has passed its rehearsal. A kubelet that no API server reaches must make exactly one
// check inconclusive.
func (s *stage) hasPassed(pod rehearsedPod) bool {
	i := slices.IndexFunc(pod.Checks, func(c rehearsedCheck) bool { return c.Name == "kubelet-connection" && c.Verdict != "Skipped" })
	if !s.hasLoopbackKubelet || i < 0 {
		return pod.Verdict == "Passed"
	}
	isOld := strings.HasPrefix(pod.Checks[i].Message, "it fails with the current manifests too")
	return isOld && pod.Verdict == "Inconclusive" && strings.Count(pod.Message, "no verdict on ") == 1
}

// planWithRehearsal runs perch plan --rehearse, and returns its exit code and results.
func (r *rig) planWithRehearsal() (int, []rehearsedPod) {
	r.Helper()
	code, out := r.perch("plan", "--rehearse", "-o", "json")
	var plan struct{ Rehearsal []rehearsedPod }
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&plan); err != nil {
		r.Fatalf("perch plan --rehearse exited with %d: %v\n%s", code, err, out)
	}
	r.tl.Add("test   perch plan --rehearse: %+v", plan.Rehearsal)
	return code, plan.Rehearsal
}
