package repocmd

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestRender_KeepsTheClusterStateFromKubeadmInit(t *testing.T) {
	for servers, hasFlag := range map[string]bool{
		"https://127.0.0.1:2379":                          false,
		"https://192.0.2.11:2379,https://192.0.2.12:2379": true,
	} {
		r := gittest.New(t)
		r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: ., nodeSelector: {}}]\n")
		r.Write("kustomization.yaml", "resources: [etcd.yaml, kube-apiserver.yaml]\n")
		for name, flag := range map[string]string{
			"etcd":           "--listen-client-urls=https://127.0.0.1:2379,https://192.0.2.11:2379",
			"kube-apiserver": "--etcd-servers=" + servers,
		} {
			r.Write(name+".yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: "+name+", namespace: kube-system}\n"+
				"spec: {hostNetwork: true, containers: [{name: main, image: "+name+", command: ["+name+", '"+flag+"']}]}\n")
		}
		output := mustExecute(t, NewRender, r.Dir, "--node", "cp-1", "-o", "kubeadm")
		for _, text := range []string{"- name: initial-cluster-state\n", "# Warning: do not give initial-cluster-state: existing to kubeadm init"} {
			if strings.Contains(output, text) != hasFlag {
				t.Errorf("with the servers %s, want %q in the output: %t\n%s", servers, text, hasFlag, output)
			}
		}
	}
}
