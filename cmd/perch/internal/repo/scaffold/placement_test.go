package scaffold

import (
	"slices"
	"strings"
	"testing"
)

// kubeVIP is what kube-vip's own generator writes for a control plane, shortened: its address is that of all nodes.
const kubeVIP = `apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: null
  name: kube-vip
  namespace: kube-system
spec:
  containers:
  - args: [manager]
    env:
    - {name: vip_arp, value: "true"}
    - {name: port, value: "6443"}
    - {name: vip_nodename, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    - {name: vip_interface, value: eth0}
    - {name: vip_leasename, value: plndr-cp-lock}
    - {name: address, value: 192.0.2.100}
    image: ghcr.io/kube-vip/kube-vip:v1.0.0
    name: kube-vip
    securityContext: {capabilities: {add: [NET_ADMIN, NET_RAW], drop: [ALL]}}
    volumeMounts: [{mountPath: /etc/kubernetes/admin.conf, name: kubeconfig}]
  hostAliases: [{hostnames: [kubernetes], ip: 127.0.0.1}]
  hostNetwork: true
  volumes: [{name: kubeconfig, hostPath: {path: /etc/kubernetes/admin.conf}}]
status: {}
`

// keepalived has the node's address in a script, where kustomize cannot address it.
func keepalived(address string) string {
	return `apiVersion: v1
kind: Pod
metadata: {name: keepalived, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: keepalived
    image: example.com/keepalived:2
    command: [sh, -c, "keepalived --dont-fork --src ` + address + `"]
    env: [{name: KEEPALIVED_UNICAST_SRC, value: "` + address + `"}, {name: STATE, value: BACKUP}]
`
}

func TestAdd_ConsidersOverlayForAllNodes(t *testing.T) {
	web := podWith("")
	vip := strings.Replace(web, "name: a,", "name: vip,", 1)
	f := newTestFleet(t, "")
	f.adopt("cp-1", map[string]string{"a.yaml": web})
	f.write("overlays/all/vip.yaml", vip)
	f.write("overlays/all/kustomization.yaml", "resources: [vip.yaml]\n")
	f.replace("perch.yaml", "overlays:\n", "overlays:\n- path: overlays/all\n  nodeSelector: {}\n")

	if r := f.adopt("cp-2", map[string]string{"a.yaml": web}); !slices.Equal(r.PodsToStart, []string{"kube-system/vip"}) {
		t.Errorf("cp-2 starts %v", r.PodsToStart)
	}
	if r := f.adopt("cp-3", map[string]string{"a.yaml": web, "vip.yaml": vip}); len(r.PodsToStart)+len(r.OverlayOnlyPods) > 0 {
		t.Errorf("cp-3 starts %v, and has its own %v", r.PodsToStart, r.OverlayOnlyPods)
	}
	different := map[string]string{"vip.yaml": vip + "  hostNetwork: true\n"}
	f.wantRefusal("cp-4", different, "overlays/all already defines Pod kube-system/vip for this node")
}

func TestAdd_RefusesOverlayThatDisagreesWithFleetFile(t *testing.T) {
	t.Run("the overlay is not listed", func(t *testing.T) {
		f := newTestFleet(t, "1.37", "cp-1")
		f.write(cp1Kustomization, "resources: [../../base]\n")
		f.wantRefusal("cp-1", kubeadmFiles(t, "1.37", "cp-1"), "overlays/cp-1 already exists but is not listed")
	})
	t.Run("the overlay does not exist", func(t *testing.T) {
		f := newTestFleet(t, "1.37", "cp-1")
		f.replace("perch.yaml", "path: base", "path: overlays/cp-1")
		f.wantRefusal("cp-1", kubeadmFiles(t, "1.37", "cp-1"), "already lists overlays/cp-1, which does not exist")
	})
}
