package scaffold

import (
	"context"
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

var update = flag.Bool("update", false, "write the golden repositories anew")

// clusters are what kubeadm wrote for three nodes each; see testdata/kubeadm/generate.sh.
var clusters = []string{"1.35", "1.36", "1.37", "1.37-ipv6"}

func nodes() []string { return []string{"cp-1", "cp-2", "cp-3"} }

// manifestsIn reads a folder as init does.
func manifestsIn(t *testing.T, folder, node string) render.Manifests {
	t.Helper()
	found, err := ScanDir(folder, node, nil)
	if err != nil {
		t.Fatal(err)
	}
	return found.Manifests
}

// rendered is what a repository on the disk means for a node, by the fleet file.
func rendered(t *testing.T, folder, node string) render.Manifests {
	t.Helper()
	tree := os.DirFS(folder)
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		t.Fatal(err)
	}
	fleet, err := nodeselect.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	overlays, err := fleet.Select(nodeselect.Node{Name: node})
	if err != nil {
		t.Fatal(err)
	}
	set, err := render.Overlays(context.Background(), tree, overlays, node)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// grow makes a repository in a folder from a node's manifests, or adds them to the one that is there.
func grow(t *testing.T, folder, node string, manifests render.Manifests) Repository {
	t.Helper()
	make := func() (Repository, error) {
		if _, err := os.Stat(folder); err != nil {
			return New(t.Context(), nodeselect.Node{Name: node}, manifests)
		}
		return Add(t.Context(), os.DirFS(folder), nodeselect.Node{Name: node}, nil, manifests)
	}
	r, err := make()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Write(folder); err != nil {
		t.Fatal(err)
	}
	return r
}

// wantNoChange fails if the agent would change a Pod of a node that has these manifests in place, or would not recognise one. It returns
// what the repository has for the node.
func wantNoChange(t *testing.T, folder, node, inPlace string) render.Manifests {
	t.Helper()
	scan, err := manifestdir.New(inPlace).Scan()
	if err != nil {
		t.Fatal(err)
	}
	set := rendered(t, folder, node)
	if want := scan.Pods(); len(set) != len(want) {
		t.Errorf("%s is to run %v, want %v", node, set, want)
	}
	for _, change := range scan.Plan(set, nil) {
		t.Errorf("%s of %s on %s, want no change", change.Action, change.File, node)
	}
	return set
}

func TestThreeNodesOfAClusterShareABaseAndRunWhatTheyRan(t *testing.T) {
	for _, cluster := range clusters {
		t.Run(cluster, func(t *testing.T) {
			folder, digests := filepath.Join(t.TempDir(), "fleet"), map[string]string{}
			for _, node := range nodes() {
				inPlace := filepath.Join("testdata/kubeadm", cluster, node)
				r := grow(t, folder, node, manifestsIn(t, inPlace, node))
				if len(r.OverlayOnlyPods) > 0 || len(r.AbsentPods) > 0 {
					t.Errorf("%s shares too little: own %v, absent %v", node, r.OverlayOnlyPods, r.AbsentPods)
				}
				if want := node != "cp-1"; (len(r.PatchedPods) > 0) != want { // etcd's --initial-cluster-state
					t.Errorf("patched on %s: %v", node, r.PatchedPods)
				}
				digests[node] = rendered(t, folder, node).Digest()
				for earlier, digest := range digests {
					wantNoChange(t, folder, earlier, filepath.Join("testdata/kubeadm", cluster, earlier))
					if rendered(t, folder, earlier).Digest() != digest {
						t.Errorf("%s changed what %s is to run", node, earlier)
					}
				}
			}
			if len(digests) != 3 || digests["cp-1"] == digests["cp-2"] {
				t.Errorf("the nodes' digests are %v", digests)
			}
			if strings.HasPrefix(cluster, "1.37") {
				wantGolden(t, folder, filepath.Join("testdata/golden", cluster))
			}
		})
	}
}

// wantGolden compares two folders.
func wantGolden(t *testing.T, got, want string) {
	t.Helper()
	if *update {
		if err := os.RemoveAll(want); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(want, os.DirFS(got)); err != nil {
			t.Fatal(err)
		}
	}
	found, golden := filesOf(t, got), filesOf(t, want)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if found[name] != golden[name] {
			t.Errorf("%s is\n%s\nwant\n%s", name, found[name], golden[name])
		}
	}
	for name := range golden {
		if _, there := found[name]; !there {
			t.Errorf("%s is missing", name)
		}
	}
}

func filesOf(t *testing.T, folder string) map[string]string {
	t.Helper()
	files := map[string]string{}
	if err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		name, _ := filepath.Rel(folder, path)
		files[filepath.ToSlash(name)] = string(data)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

func TestABaseHoldsNothingOfANode(t *testing.T) {
	for _, cluster := range clusters {
		folder := filepath.Join(t.TempDir(), "fleet")
		grow(t, folder, "cp-2", manifestsIn(t, filepath.Join("testdata/kubeadm", cluster, "cp-2"), "cp-2"))
		for name, text := range filesOf(t, filepath.Join(folder, "base")) {
			for _, own := range []string{"cp-2", "192.0.2.12", "2001:db8::12"} {
				if strings.Contains(text, own) {
					t.Errorf("%s: base/%s holds %s", cluster, name, own)
				}
			}
		}
	}
}

// The usual next edit: a new flag in base, at any place of the list, reaches all nodes.
func TestFlagsCanBeAddedToAndRemovedFromBase(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range nodes() {
		grow(t, folder, node, manifestsIn(t, filepath.Join("testdata/kubeadm/1.37", node), node))
	}
	edit := func(file, old, next string) {
		t.Helper()
		path := filepath.Join(folder, file)
		data, err := os.ReadFile(path)
		if err != nil || strings.Count(string(data), old) != 1 {
			t.Fatalf("%s: %q is there %d times, error %v", file, old, strings.Count(string(data), old), err)
		}
		if err := os.WriteFile(path, []byte(strings.Replace(string(data), old, next, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	edit("base/kube-apiserver.yaml", "    - kube-apiserver\n", "    - kube-apiserver\n    # says more\n    - --v=3\n")
	edit("base/kube-apiserver.yaml", "    - --advertise-address=PER-NODE\n", "    # each node's\n    - --advertise-address=PER-NODE\n    - --event-ttl=2h\n")
	edit("base/etcd.yaml", "    - --watch-progress-notify-interval=5s\n", "    - --watch-progress-notify-interval=5s\n    - --max-txn-ops=256\n")
	for i, node := range nodes() {
		set := rendered(t, folder, node)
		server := set.Of("kube-apiserver.yaml").Pod.Spec.Containers[0].Command
		want := []string{"kube-apiserver", "--v=3", "--advertise-address=192.0.2.1" + string(rune('1'+i)), "--event-ttl=2h"}
		if !slices.Equal(server[:4], want) {
			t.Errorf("%s runs %v, want %v", node, server[:4], want)
		}
		if etcd := set.Of("etcd.yaml").Pod.Spec.Containers[0].Command; etcd[len(etcd)-1] != "--max-txn-ops=256" {
			t.Errorf("%s runs %v", node, etcd)
		}
	}
	// Where a patch uses indices, a new flag before them is an error, and never another Pod.
	edit("base/etcd.yaml", "    - etcd\n", "    - etcd\n    - --logger=zap\n")
	if _, err := render.Overlays(t.Context(), os.DirFS(folder), []string{"overlays/cp-1"}, "cp-1"); err != nil {
		t.Errorf("cp-1 has no patch: %v", err)
	}
	if _, err := render.Overlays(t.Context(), os.DirFS(folder), []string{"overlays/cp-2"}, "cp-2"); err == nil || !strings.Contains(err.Error(), "test") {
		t.Errorf("error %v, want that of the patch's test", err)
	}
}
