package scripts

import "testing"

func TestCheck_SaysThatANodeIsTooSmallToRehearse(t *testing.T) {
	n := newSetupNode(t, buildSetupTools(t))
	n.installPod()
	n.write("kubelet.yaml", "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 3\n")
	n.sh(`sed -i "s#restart: \[\]#&, config: $PWD/kubelet.yaml#" perch.yaml`)
	n.perch("setup --no-start --url "+n.url, 0)
	says(t, n.checkResults(0)["rehearsal"], "skip: this node runs no control plane")

	n.write("manifests/kube-scheduler.yaml", `apiVersion: v1
kind: Pod
metadata: {name: kube-scheduler, namespace: kube-system}
spec: {hostNetwork: true, containers: [{name: main, image: "kube-scheduler:v1.37.2", command: [kube-scheduler]}]}
`)
	n.perch("setup --no-start", 0, "WARN  rehearsal", "too small to rehearse", "of at most 3 Pods")

	n.sh("sed -i /maxPods/d kubelet.yaml")
	says(t, n.checkResults(0)["rehearsal"], "pass: ")
}
