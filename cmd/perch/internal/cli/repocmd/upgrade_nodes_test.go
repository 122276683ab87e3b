package repocmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

// newTwoOverlayRepo returns a repository in which the nodes a-1 and b-1 have an API server each, in an overlay of their own.
func newTwoOverlayRepo(t *testing.T, nodes, manifestA, manifestB string) upgradeRepo {
	t.Helper()
	return newUpgradeRepo(t, map[string]string{
		"perch.yaml":           "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeNames: ['a-*']}, {path: b, nodeNames: ['b-*']}]\n" + nodes,
		"a/kustomization.yaml": "resources: [api.yaml]\n",
		"a/api.yaml":           manifestA,
		"b/kustomization.yaml": "resources: [api.yaml]\n",
		"b/api.yaml":           manifestB,
	})
}

const bothNodes = "nodes: [{name: a-1}, {name: b-1}]\n"

// selectNodeA returns the flag for an inventory that lists only a-1.
func selectNodeA(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "nodes.yaml")
	if err := os.WriteFile(file, []byte("{apiVersion: perch/v1alpha1, kind: Inventory, nodes: [{name: a-1}]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	return " --nodes " + file
}

func TestUpgrade_FinishesAnUpgradeThatIsFinalOnOneNode(t *testing.T) {
	final := controlPlanePod("kube-apiserver", "v1.37.2")
	for name, manifest := range map[string]string{
		"the other node has the old binary": controlPlanePod("kube-apiserver", "v1.36.3"),
		"the other node emulates":           controlPlanePod("kube-apiserver", "v1.37.1", "--emulated-version=1.36"),
	} {
		t.Run(name, func(t *testing.T) {
			r := newTwoOverlayRepo(t, bothNodes, manifest, final)
			steps := r.step("--to v1.37.2").Steps
			if len(steps) != 1 || steps[0].Reversible || !strings.Contains(strings.Join(steps[0].Notes, " "), "already final on node b-1") {
				t.Errorf("got steps %+v, want a final one that names b-1", steps)
			}
			if got := r.read("a/api.yaml"); got != final {
				t.Errorf("the manifest is:\n%s", got)
			}
		})
	}
}

func TestUpgrade_ChangesOnlyTheNodesOfTheInventory(t *testing.T) {
	old := controlPlanePod("kube-apiserver", "v1.36.3")
	for name, c := range map[string]struct{ nodes, other, want string }{
		"another node is named":                     {bothNodes, old, "omits node b-1;"},
		"another overlay is named":                  {"", old, "omits overlay b;"},
		"a node that no overlay selects is skipped": {"nodes: [{name: c-1}]\n", old, "omits overlay b;"},
		"a newer cluster does not end emulation":    {bothNodes, controlPlanePod("kube-apiserver", "v1.38.0"), "omits node b-1;"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTwoOverlayRepo(t, c.nodes, old, c.other)
			result := r.step("--to v1.37.2" + selectNodeA(t))
			if !result.Steps[0].Reversible || len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0], c.want) {
				t.Errorf("got %+v, want a reversible step and a warning with %q", result, c.want)
			}
			if got := r.Git("diff", "--name-only", "HEAD~"); got != "a/api.yaml" {
				t.Errorf("the commit changes:\n%s", got)
			}
		})
	}
	t.Run("a shared manifest is refused", func(t *testing.T) {
		r := newTwoOverlayRepo(t, "nodes: [{name: a-1}, {name: a-2}]\n", old, old)
		out, code := r.run("--to v1.36.4" + selectNodeA(t))
		if code != cli.ExitRefused || !strings.Contains(out, "node a-2, which the inventory does not cover") || r.Git("status", "-s") != "" {
			t.Errorf("exit code %d:\n%s", code, out)
		}
	})
	t.Run("a variable of the node is edited", func(t *testing.T) {
		r := newTwoOverlayRepo(t, "nodes: [{name: a-2, vars: {tag: v1.36.3}}, {name: a-1, vars: {tag: v1.36.3}}]\n", controlPlanePod("kube-apiserver", "${node.tag}"), old)
		r.finish("--to v1.36.4" + selectNodeA(t))
		if got := r.read("perch.yaml"); !strings.Contains(got, "{tag: v1.36.3}}, {name: a-1, vars: {tag: v1.36.4}}") {
			t.Errorf("the fleet file is:\n%s", got)
		}
	})
}
