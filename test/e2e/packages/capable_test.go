//go:build package

package packages

import (
	"os"
	"strings"
	"time"
)

// An API server that is older than this node's kubelet, which is never run: a guard speaks against it.
const oldAPIServer = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system, labels: {component: kube-apiserver}}
spec:
  hostNetwork: true
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.36.0
    imagePullPolicy: IfNotPresent
    command: [kube-apiserver]
`

// capable tries what the agent does seldom, and what a unit that is too strict would keep from it.
func capable(r *rig) {
	r.findsTheKubelet()
	r.restartsTheKubelet()
	r.asksThePodsThemselves()
	r.survivesANewFolder()
}

// findsTheKubelet: to know that this API server is too old, perch has found the kubelet's process by its socket, and has run its
// program.
func (r *rig) findsTheKubelet() {
	before := r.lives()
	r.git.Write("node/kube-apiserver.yaml", oldAPIServer)
	r.git.Edit("node/kustomization.yaml", "web.yaml]", "web.yaml, kube-apiserver.yaml]")
	refused := r.git.CommitAll("an API server that is older than the kubelet")
	r.until(time.Minute, "the old API server is refused, by the version of the kubelet that runs", func() bool {
		last := r.status().LastSync
		return last != nil && last.Commit == refused && strings.Contains(last.Error, "VersionSkew") && strings.Contains(last.Error, "kubelet")
	})
	r.undisturbed(before)
	r.commit = r.git.Revert()
	r.until(time.Minute, "the revert is confirmed", func() bool { return r.confirmed(r.commit) })
}

// restartsTheKubelet runs what kubelet.restart is by default where the agent would run it.
func (r *rig) restartsTheKubelet() {
	const dropIn = "/etc/systemd/system/perch.service.d/restart.conf"
	before, kubelet := r.lives(), r.property("kubelet", "MainPID")
	r.write(dropIn, "[Service]\nExecStartPost=systemctl restart kubelet\n", 0o644)
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "restart", "perch")
	if now := r.property("kubelet", "MainPID"); now == kubelet {
		r.Error("the kubelet was not restarted")
	}
	if err := os.Remove(r.g.At(dropIn)); err != nil {
		r.Fatal(err)
	}
	r.do("systemctl", "daemon-reload")
	if err := r.g.AwaitKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test    seen: systemctl restart kubelet works under the unit")
	r.undisturbed(before)
}

// asksThePodsThemselves: where the kubelet does not say how its Pods are, perch asks the container runtime, and runs their probes.
func (r *rig) asksThePodsThemselves() {
	const socket = "/var/lib/kubelet/pods-api/pods-api.sock"
	r.do("mv", socket, socket+".away")
	r.do("systemctl", "restart", "perch") // The agent is connected already, because it watches its Pods.
	r.git.Edit("node/web.yaml", "--note=1", "--note=probed")
	r.commit = r.git.CommitAll("web: a note that the kubelet does not tell of")
	r.until(time.Minute, "a push is confirmed by what the Pods themselves say", func() bool { return r.confirmed(r.commit) })
	if evidence := r.status().Evidence; !strings.Contains(evidence, "runtime") {
		r.Errorf("the health check rests on the %s, want the container runtime", evidence)
	}
	r.do("mv", socket+".away", socket)
}

// survivesANewFolder: somebody has put another folder in the place of the one that the agent found at its start. The kubelet does
// not survive that, so it is away meanwhile.
func (r *rig) survivesANewFolder() {
	r.do("systemctl", "stop", "kubelet")
	r.do("sh", "-c", "cd /etc/kubernetes && cp -a manifests new && mv manifests old && mv new manifests && rm -r old")
	r.do("systemctl", "start", "kubelet")
	if err := r.g.AwaitKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.git.Edit("node/web.yaml", "--note=probed", "--note=2")
	r.commit = r.git.CommitAll("web: a note")
	r.until(time.Minute, "a push reaches a folder that has replaced the one before", func() bool { return r.confirmed(r.commit) })
	if !strings.Contains(r.read("/etc/kubernetes/manifests/web.yaml"), "--note=2") {
		r.Error("the agent has written to a folder that is no more")
	}
}
