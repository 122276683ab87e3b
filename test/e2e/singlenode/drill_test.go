//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

// What the faults are tried on: a control plane from the example fleet with one more Pod, and a kubelet without any API.

const (
	apiserverFile = "base/kube-apiserver.yaml"
	etcdFile      = "base/etcd.yaml"
	appFile       = "overlays/app/app.yaml"
)

// controlPlane is a node that runs the example fleet and a Pod called app.
func controlPlane(t *testing.T, options node.Options, health string) *rig {
	t.Helper()
	r := newRig(t, options, health)
	r.tl.FollowProbe("etcd", r.n.EtcdHealthy)
	r.tl.FollowProbe("kube-apiserver /readyz", r.n.APIServerReady)
	if err := fleet.WorkTree(t.Context(), r.n, r.git.Dir); err != nil {
		t.Fatal(err)
	}
	r.edit("perch.yaml", "overlays:\n", "overlays:\n- path: overlays/app\n  nodeSelector: {}\n")
	r.put("overlays/app/kustomization.yaml", "resources: [app.yaml]\n")
	r.put(appFile, appPod("app", 30, r.freePort()))
	return r
}

// aloneNode is a kubelet without any API that runs web and store.
func aloneNode(t *testing.T, options node.Options, health string) *rig {
	t.Helper()
	options.Standalone = true
	r := newRig(t, options, health)
	r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeSelector: {}\n")
	r.put("node/kustomization.yaml", "resources: [web.yaml, store.yaml]\n")
	r.put("node/web.yaml", appPod("web", 10, r.freePort()))
	r.put("node/store.yaml", appPod("store", 20, r.freePort()))
	return r
}

func (r *rig) freePort() int {
	r.Helper()
	port, err := node.FreePort()
	if err != nil {
		r.Fatal(err)
	}
	return port
}

// bootstrap brings the first revision up.
func (r *rig) bootstrap() {
	r.start()
	commit := r.git.CommitAll("the first revision")
	r.until(5*time.Minute, "the first revision is confirmed", func() bool { return r.confirmed(commit) })
}

// pushed publishes a change and says so.
func (r *rig) pushed(subject string) string {
	r.Helper()
	commit := r.git.CommitAll(subject)
	r.tl.Add("test   pushed %.12s %s", commit, subject)
	return commit
}

// addFlag gives a Pod of the example fleet one more flag: a line behind one that it has.
func (r *rig) addFlag(file, behind, flag string) {
	r.Helper()
	r.edit(file, "    - "+behind+"\n", "    - "+behind+"\n    - "+flag+"\n")
}

// loseAPIServer takes the API server down so that it stays down: its key is gone. The returned func brings it back.
func (r *rig) loseAPIServer() func() {
	r.Helper()
	key := filepath.Join(r.n.PKI, "apiserver.key")
	if err := os.Rename(key, key+".away"); err != nil {
		r.Fatal(err)
	}
	r.killContainers("kube-apiserver")
	r.tl.Add("test   the API server is down, and its key is gone")
	return func() {
		r.Helper()
		if err := os.Rename(key+".away", key); err != nil {
			r.Fatal(err)
		}
		r.tl.Add("test   the key is back")
	}
}

// killContainers kills the running containers of a name, as a crash would.
func (r *rig) killContainers(name string) {
	r.Helper()
	containers, err := r.n.Containers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	for _, container := range containers {
		if container.GetMetadata().GetName() == name && container.State == criv1.ContainerState_CONTAINER_RUNNING {
			if err := r.n.KillContainer(r.Context(), container.Id); err != nil {
				r.Fatal(err)
			}
		}
	}
}

// apiServerIsBack waits for one that has crashed: the kubelet lets up to five minutes pass between two starts, and a start may take as long where other
// control planes run on the same machine.
func (r *rig) apiServerIsBack() {
	r.Helper()
	r.until(12*time.Minute, "the API server answers", func() bool { return r.n.APIServerReady(r.Context()) == nil })
}

// onlyChanged checks that these Pods have another UID or image than before, and all others the same.
func (r *rig) onlyChanged(before map[string]string, names ...string) {
	r.Helper()
	after := r.uidsByPod()
	for name, uid := range before {
		changes := false
		for _, changed := range names {
			changes = changes || changed == name
		}
		if (after[name] != uid) != changes {
			r.Errorf("Pod %s: UID before %s, now %s; it should change: %v", name, uid, after[name], changes)
		}
	}
}

func (r *rig) uidsByPod() map[string]string {
	all := map[string]string{}
	for name, pod := range r.pods() {
		all[name] = string(pod.UID) + " " + pod.Spec.Containers[0].Image // an update in place changes that alone
	}
	return all
}

// written waits until a manifest has another content than before.
func (r *rig) written(file string, before map[string]string) {
	r.Helper()
	// A busy node repeats a rehearsal that has timed out, with up to two minutes for each start.
	r.untilEvery(20*time.Millisecond, 5*time.Minute, file+" is written", func() bool { return r.manifests()[file] != before[file] })
}

// turnedBack waits until the agent has recorded that it returns.
func (r *rig) turnedBack() {
	r.Helper()
	r.until(4*time.Minute, "it is rolled back", func() bool { f := r.status().InFlight; return f != nil && f.Back != nil })
}

// reboot cuts the power while the agent works, and starts the machine with Git away.
func (r *rig) reboot() {
	r.Helper()
	r.kill()
	if err := r.n.CutPower(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test   the power is cut")
	r.git.away.Store(true)
	if err := r.n.StartKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test   the machine has booted, without Git")
	r.start()
}
