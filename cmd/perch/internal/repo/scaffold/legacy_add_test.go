package scaffold

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestAnOverlayForAllNodesIsLookedAtFirst(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	web := func(node string) string { return podWith("    args: [--node=" + node + "]\n") }
	vip := strings.Replace(podWith(""), "name: a,", "name: vip,", 1)
	_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": web("cp-1")})
	growLegacy(t, folder, "cp-1", manifests)
	if err := os.Mkdir(filepath.Join(folder, "overlays/all"), 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, folder, "overlays/all/vip.yaml", vip)
	put(t, folder, "overlays/all/kustomization.yaml", "resources: [vip.yaml]\n")
	put(t, folder, nodeselect.File, filesOf(t, folder)[nodeselect.File]+"- path: overlays/all\n  nodeSelector: {}\n")

	_, manifests = pods(t, "cp-2", map[string]string{"a.yaml": web("cp-2")})
	if r := growLegacy(t, folder, "cp-2", manifests); !slices.Equal(r.PodsToStart, []string{"kube-system/vip"}) {
		t.Errorf("starts %v", r.PodsToStart)
	}
	inPlace, manifests := pods(t, "cp-3", map[string]string{"a.yaml": web("cp-3"), "vip.yaml": vip})
	if r := growLegacy(t, folder, "cp-3", manifests); len(r.PodsToStart)+len(r.OverlayOnlyPods) != 0 {
		t.Errorf("starts %v, own %v", r.PodsToStart, r.OverlayOnlyPods)
	}
	wantNoChange(t, folder, "cp-3", inPlace)
	_, manifests = pods(t, "cp-4", map[string]string{"vip.yaml": strings.Replace(vip, "a:1", "a:2", 1)})
	if _, err := importOne(t.Context(), os.DirFS(folder), "cp-4", manifests); err == nil || !strings.Contains(err.Error(), "overlays/all already defines Pod kube-system/vip for this node") {
		t.Errorf("error %v, want one that names the overlay", err)
	}
}

// People may remove a node's overlay and its entry, to make it anew: it may have been the only one.
func TestTheOnlyNodeIsMadeAnew(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	inPlace, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith("    args: [--node=cp-1]\n")})
	growLegacy(t, folder, "cp-1", manifests)
	if err := os.RemoveAll(filepath.Join(folder, "overlays/cp-1")); err != nil {
		t.Fatal(err)
	}
	fleet, _, _ := strings.Cut(filesOf(t, folder)[nodeselect.File], "- path:")
	put(t, folder, nodeselect.File, fleet)
	growLegacy(t, folder, "cp-1", manifests)
	wantNoChange(t, folder, "cp-1", inPlace)
}

// The name of the first node may occur in the Pods of another one with another meaning.
func TestANodesNameIsItsOwn(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range []string{"cp-1", "cp-2"} {
		inPlace, manifests := pods(t, node, map[string]string{"a.yaml": podWith("    args: [--leader=cp-1, --node=" + node + "]\n")})
		if r := growLegacy(t, folder, node, manifests); r.Values["name"] != node {
			t.Errorf("the name of %s is %q", node, r.Values["name"])
		}
		wantNoChange(t, folder, node, inPlace)
	}
}
