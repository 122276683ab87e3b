package scaffold

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/nodesource"
)

var update = flag.Bool("update", false, "write the golden repositories anew")

// clusters are what kubeadm wrote for three nodes each; see testdata/kubeadm/generate.sh.
var clusters = []string{"1.35", "1.36", "1.37", "1.37-ipv6"}

func nodes() []string { return []string{"cp-1", "cp-2", "cp-3"} }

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
				if r.Overlay != baseDir || len(r.NewVariables) > 0 || !reflect.DeepEqual(r.Omissions, Omissions{}) {
					t.Errorf("%s uses %s, with new variables %v and omissions %+v", node, r.Overlay, r.NewVariables, r.Omissions)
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
	wantSameFiles(t, filesOf(t, got), filesOf(t, want))
}

func wantSameFiles(t *testing.T, found, golden map[string]string) {
	t.Helper()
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

// If perch runs on the node already, the files have its annotations. They are no part of a Pod.
func TestANodeOfPerchsOwn(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	manifests := manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1")
	stamped := t.TempDir()
	for i, m := range manifests {
		if put(t, stamped, m.File, string(m.Bytes(7))); i == 0 {
			put(t, stamped, m.File, string(m.Update(7, "3a5f0c9d2b7e41668c0d9e8f7a6b5c4d")))
		}
	}
	found, err := nodesource.ScanDir(stamped, "cp-1", nil)
	if err != nil || len(found.CommentedFiles) > 0 {
		t.Errorf("%v; comments of %q are said to be lost", err, found.CommentedFiles)
	}
	grow(t, folder, "cp-1", manifestsIn(t, stamped, "cp-1"))
	wantNoChange(t, folder, "cp-1", stamped)
	for name, text := range filesOf(t, folder) {
		if strings.Contains(text, "perch/digest") || strings.Contains(text, "perch/attempt") || strings.Contains(text, "uid:") {
			t.Errorf("%s holds a stamp", name)
		}
	}
}
