package pitfalls

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

func TestFind_AcceptsKubeadmManifests(t *testing.T) {
	nodes, err := filepath.Glob("../repo/scaffold/testdata/kubeadm/*/cp-*")
	if err != nil || len(nodes) == 0 {
		t.Fatalf("found no manifests of kubeadm: %v", err)
	}
	for _, dir := range nodes {
		t.Run(dir, func(t *testing.T) {
			var set render.Manifests
			for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
				data, err := os.ReadFile(filepath.Join(dir, name+".yaml"))
				if err != nil {
					t.Fatal(err)
				}
				m, err := render.Parse(name+".yaml", data)
				if err != nil {
					t.Fatal(err)
				}
				set = append(set, m)
			}
			expectNodeWarning(t, set, "")
		})
	}
}

// Each kustomization of the examples is rendered by itself, and each component on top of the example fleet.
func TestFind_AcceptsExamples(t *testing.T) {
	root := t.TempDir()
	if err := os.CopyFS(root, os.DirFS("../../../../examples")); err != nil {
		t.Fatal(err)
	}
	tree := os.DirFS(root)
	var dirs []string
	err := fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		// The example "cluster" holds objects of the API, and no Pods.
		if path.Base(name) == "kustomization.yaml" && path.Dir(name) != "cluster" {
			dirs = append(dirs, path.Dir(name))
		}
		return err
	})
	if err != nil || len(dirs) == 0 {
		t.Fatalf("found no examples: %v", err)
	}
	vars := nodeselect.Vars{
		"name": "cp-1", "ip": "192.0.2.11", "port": "8080", "debugFlag": "-d",
		"etcdInitialCluster": "cp-1=https://192.0.2.11:2380", "etcdInitialClusterState": "",
	}
	prerequisites := map[string]string{"self-hosted/stand-ins": "self-hosted/ports, "}
	for _, dir := range dirs {
		t.Run(dir, func(t *testing.T) {
			data, err := fs.ReadFile(tree, path.Join(dir, "kustomization.yaml"))
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(data), "kind: Component") {
				overlay := "resources: [fleet/overlays/control-plane]\ncomponents: [" + prerequisites[dir] + dir + "]\n"
				if err := os.WriteFile(filepath.Join(root, "kustomization.yaml"), []byte(overlay), 0o600); err != nil {
					t.Fatal(err)
				}
				dir = "."
			}
			set, err := render.OverlaysWithVariables(t.Context(), tree, []string{dir}, "cp-1", vars)
			if err != nil || len(set) == 0 {
				t.Fatalf("rendered %d Pods: %v", len(set), err)
			}
			expectNodeWarning(t, set, "")
		})
	}
}
