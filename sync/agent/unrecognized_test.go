package agent_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestAControlPlaneThatNobodyRecognisesIsSaid(t *testing.T) {
	const said = "none of its static Pods is recognized"
	for name, tt := range map[string]struct {
		label, pod, command string
		want                bool
	}{
		"a script, on a control-plane node":        {"node-role.kubernetes.io/control-plane", "store", "/start.sh", true},
		"a script of a Pod that is called etcd":    {"", "etcd", "/start.sh", true},
		"a script, on any other node":              {"", "store", "/start.sh", false},
		"etcd, on a control-plane node":            {"node-role.kubernetes.io/control-plane", "store", "etcd", false},
		"one whose Pod is called like the program": {"", "etcd", "/usr/local/bin/etcd", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			if tt.label != "" {
				s.Poller.Node.Labels = map[string]string{tt.label: ""}
			}
			s.put("pods/kustomization.yaml", "resources: [pod.yaml]\n")
			s.put("pods/pod.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: "+tt.pod+", namespace: kube-system}\nspec: {containers: [{name: a, image: \"r/k8s:1\", command: ["+tt.command+"]}]}\n")
			s.push("1")
			if log := s.sync(lifecycle.Confirmed); strings.Contains(log, said) != tt.want {
				t.Errorf("log: %s", log)
			}
			if log := s.sync(lifecycle.Unchanged); strings.Contains(log, said) {
				t.Errorf("said again: %s", log)
			}
		})
	}
}
