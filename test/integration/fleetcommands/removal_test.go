//go:build e2e

package fleetcommands

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/test/framework/built"
)

func TestRemoval_LeavesNothingInTheCluster(t *testing.T) {
	blocks := manual.Blocks(t, "docs/install.md", "Remove perch", "sh")
	cleanNode, cleanCluster := blocks[0], blocks[1]
	kubectl, err := built.Kubectl()
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t)
	environment := []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + s.Kubeconfig(t, "root", adminName), testutil.Path(s.bin, filepath.Dir(kubectl))}
	run := func(script string) string {
		t.Helper()
		return testutil.In(t, t.TempDir(), environment...).Script(script).Want(0)
	}
	s.eventually("the default namespace exists", func() bool { return s.Do(t, http.MethodGet, "/api/v1/namespaces/default", nil, nil) == http.StatusOK })
	place := nodeselect.Place{Group: nodeselect.Group{Name: "control-plane"}}
	s.node("cp-2", place)
	s.node("cp-3", place)
	run("perch fleet enroll cp-2 cp-3 && kubectl annotate node cp-3 example.com/owner=platform")
	for name := range s.agents {
		s.settle(name, true)
	}
	readNode := func(name string) string { return run("kubectl get node " + name + " -o yaml") }
	if node := readNode("cp-3"); !strings.Contains(node, "perch/group") || !strings.Contains(node, "perch/wanted") {
		t.Fatalf("the agent has not published its state:\n%s", node)
	}

	otherNode := readNode("cp-2")
	run(cleanNode)
	node := readNode("cp-3")
	if strings.Contains(node, "perch/") || !strings.Contains(node, "example.com/owner") || !strings.Contains(node, "node-role.kubernetes.io/control-plane") {
		t.Errorf("want the Node without perch's keys, and with all others:\n%s", node)
	}
	if got := readNode("cp-2"); got != otherNode {
		t.Errorf("another Node has changed:\n%s", got)
	}
	if bindings := run("kubectl get clusterrolebindings -l perch/grant -o name"); strings.Contains(bindings, "cp-3") || !strings.Contains(bindings, "cp-2") {
		t.Errorf("want only the grant of cp-2, got:\n%s", bindings)
	}

	// The second run finds a Node without annotations.
	for range 2 {
		run(strings.Replace(cleanNode, "cp-3", "cp-2", 1))
	}
	run(cleanCluster)
	const kinds = "clusterroles,clusterrolebindings,roles,rolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings"
	for object := range strings.Lines(run("kubectl get " + kinds + " -A -o name")) {
		if strings.Contains(object, "perch") {
			t.Errorf("the cluster still has %s", object)
		}
	}
	// This cluster has no controller manager, which would finish the deletion.
	if phase := run("kubectl get namespace perch-system -o jsonpath='{.status.phase}'"); phase != "Terminating" {
		t.Errorf("the namespace is %s, want Terminating", phase)
	}
}
