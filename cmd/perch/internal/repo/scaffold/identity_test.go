package scaffold

import "testing"

// Values that kubeadm wrote belong to the node under any label, and in any form of its flags.
func TestANodesAddressIsFoundUnderAnyLabel(t *testing.T) {
	_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": `apiVersion: v1
kind: Pod
metadata: {name: a, namespace: kube-system, labels: {k8s-app: kube-apiserver}}
spec:
  containers: [{name: proxy, image: p}, {name: a, image: a, command: [kube-apiserver, --advertise-address, 192.0.2.1]}]
`})
	k := newNodeIdentity("cp-1", manifests)
	if k.address != "192.0.2.1" || !k.isNodeSpecific(manifests[0], "[=--advertise-address=]", "x") {
		t.Errorf("got %+v", k)
	}
}
