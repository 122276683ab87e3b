//go:build e2e

package singlenode

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// How people start: a control plane that kubeadm made runs already. perch init makes a repository of it, the first perch run restarts nothing, and a
// line that is pushed then restarts one Pod.
func TestAKubeadmNodeIsTakenOverWithoutARestart(t *testing.T) {
	t.Parallel()
	r := newRig(t, node.Options{Name: "kubeadm-1"})
	r.runsWhatKubeadmWrote(func(manifest []byte) []byte { return manifest })
	before := r.running()
	r.tl.Add("test   before: %s", before)

	out := testutil.Run(r, binary, "init", r.git.Dir, "--node", r.n.Name, "--manifests", r.n.ManifestDir).Want(0)
	r.tl.Add("test   perch init: %s", strings.SplitN(out, "\n", 2)[0])
	if code, said := r.perch("plan"); code == 0 {
		t.Fatalf("perch plan has a plan before there is a commit: %s", said)
	}
	commit := r.git.CommitAll("take over kubeadm-1")
	code, said := r.perch("plan")
	r.tl.Add("test   perch plan exits with %d: %s", code, strings.Join(strings.Fields(said), " "))
	if code != 0 || !strings.Contains(said, "No changes.") {
		t.Fatalf("perch plan exits with %d, want 0 and no changes: %s", code, said)
	}

	files := r.manifests()
	r.start()
	r.until(time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	time.Sleep(10 * time.Second) // what would restart had begun to
	after := r.running()
	r.tl.Add("test   after:  %s", after)
	if !maps.Equal(before, after) {
		t.Errorf("running are %s, want %s", after, before)
	}
	if !maps.Equal(files, r.manifests()) {
		t.Error("a manifest was written")
	}

	r.edit("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --kube-api-qps=51\n")
	commit = r.git.CommitAll("one line: the scheduler asks a little more")
	r.tl.Add("test   pushed %.12s", commit)
	r.until(3*time.Minute, "the line is confirmed", func() bool { return r.confirmed(commit) })
	changed := r.running()
	r.tl.Add("test   then:   %s", changed)
	for name := range before {
		if restarted := changed[name] != before[name]; restarted != (name == "kube-scheduler") {
			t.Errorf("Pod %s restarted: %v", name, restarted)
		}
	}
	if command := r.pods()["kube-scheduler"].Spec.Containers[0].Command; !slices.Contains(command, "--kube-api-qps=51") {
		t.Errorf("the scheduler runs %v", command)
	}
	r.stop()
	r.anew().sub("WhatWasFoundStays", whatWasFoundStays) // here since a control plane is up that perch has not brought up
}

// runsWhatKubeadmWrote gives the kubelet kubeadm's manifests of all four components, as others would write them, and waits until all are ready.
func (r *rig) runsWhatKubeadmWrote(asOthers func(manifest []byte) []byte) {
	r.Helper()
	r.tl.FollowPods(r.n)
	manifests, err := r.n.KubeadmManifests(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	if len(manifests) != 4 {
		r.Fatalf("kubeadm wrote %d manifests, want 4", len(manifests))
	}
	for _, file := range slices.Sorted(maps.Keys(manifests)) {
		fit, err := r.fit(r.n, manifests[file])
		if err != nil {
			r.Fatal(err)
		}
		if err := r.n.WriteManifest(file, asOthers(fit)); err != nil {
			r.Fatal(err)
		}
	}
	r.tl.Add("test   the folder holds the manifests")
	lastSeen := "no answer from the kubelet"
	defer func() {
		if r.Failed() {
			r.Log("last state of the control plane:", lastSeen)
		}
	}()
	r.until(4*time.Minute, "all four Pods are ready, and have mirrors", func() bool {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		pods, err := r.n.Pods(ctx)
		lastSeen = fmt.Sprintf("error %v", err)
		for i := range pods {
			lastSeen += "; " + node.Describe(&pods[i])
		}
		if err != nil || len(pods) != 4 || slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return !node.Ready(&pod) }) {
			return false
		}
		mirrors, err := r.mirrors(ctx)
		lastSeen += fmt.Sprintf("; mirrors %v, error %v", mirrors, err)
		return err == nil && len(mirrors) == 4
	})
	time.Sleep(15 * time.Second) // the clients of the API server exit once or twice before it is there
}

// workload is by what a Pod is known to be the one that ran before.
type workload struct {
	UID      string // what the kubelet made of the manifest, with the Pods API as the witness
	Mirror   string // what the mirror Pod in the API says of it
	Sandbox  string // the runtime's
	Restarts int32
}

type workloads map[string]workload

func (w workloads) String() string {
	var text []string
	for _, name := range slices.Sorted(maps.Keys(w)) {
		text = append(text, strings.Join([]string{name, "uid", w[name].UID[:8], "mirror", w[name].Mirror[:8], "sandbox", w[name].Sandbox[:8], "restarts", string(rune('0' + w[name].Restarts))}, " "))
	}
	return strings.Join(text, "; ")
}

// running asks the kubelet, the API server and the container runtime what runs.
func (r *rig) running() workloads {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	mirrors, err := r.mirrors(ctx)
	if err != nil {
		r.Fatal(err)
	}
	sandboxes, err := r.n.Sandboxes(ctx)
	if err != nil {
		r.Fatal(err)
	}
	found := workloads{}
	for name, pod := range r.pods() {
		w := workload{UID: string(pod.UID), Mirror: mirrors[pod.Name]}
		for _, s := range sandboxes {
			if s.State == runtimeapi.PodSandboxState_SANDBOX_READY && s.Metadata.Uid == w.UID {
				w.Sandbox += s.Id
			}
		}
		for _, c := range pod.Status.ContainerStatuses {
			w.Restarts += c.RestartCount
		}
		if w.Mirror == "" || w.Sandbox == "" {
			r.Fatalf("Pod %s has mirror %q and sandbox %q", name, w.Mirror, w.Sandbox)
		}
		found[name] = w
	}
	return found
}

// mirrors are the API's mirror Pods, each with the UID of the Pod that it mirrors.
func (r *rig) mirrors(ctx context.Context) (map[string]string, error) {
	var list corev1.PodList
	if err := r.n.APIGet(ctx, "/api/v1/namespaces/kube-system/pods", &list); err != nil {
		return nil, err
	}
	hashes := map[string]string{}
	for _, pod := range list.Items {
		if hash := pod.Annotations["kubernetes.io/config.mirror"]; hash != "" {
			hashes[pod.Name] = hash
		}
	}
	return hashes, nil
}

// perch runs a command with the rig's configuration, and returns its exit code and what it said.
func (r *rig) perch(args ...string) (int, string) {
	r.Helper()
	result := testutil.Run(r, binary, append(args, "--config", r.config)...)
	return result.Code, result.Output
}
