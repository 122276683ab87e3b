package scaffold

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// kubeadm writes what its own configuration says. A flag that only the repository has is lost then, and nobody would notice that among four
// new manifests.
func TestAFlagThatAnUpgradeHasDroppedIsNamed(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.36/cp-1", "cp-1"))
	base := filesOf(t, folder)["base/kube-apiserver.yaml"]
	put(t, folder, "base/kube-apiserver.yaml", strings.Replace(base, "    - kube-apiserver\n", "    - kube-apiserver\n    - --event-ttl=2h\n", 1))
	r := grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1"))
	if !slices.Equal(r.LostFlags, []string{"kube-apiserver --event-ttl"}) {
		t.Errorf("lost are %v", r.LostFlags)
	}
}

// People have given the API server an audit policy, and kubeadm knows nothing of it.
func TestANodeWhosePodsUseConfigMapsIsRenewed(t *testing.T) {
	folder, runs := filepath.Join(t.TempDir(), "fleet"), filepath.Join(t.TempDir(), "manifests")
	grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1"))
	if err := os.CopyFS(filepath.Join(folder, "audit"), os.DirFS("../../../../../examples/configmaps/audit")); err != nil {
		t.Fatal(err)
	}
	put(t, folder, baseFile, filesOf(t, folder)[baseFile]+"components: [../audit]\n")
	set := rendered(t, folder, "cp-1")
	if err := os.Mkdir(runs, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, m := range set {
		put(t, runs, m.File, string(m.Data))
	}
	if extra, err := GenerateKubeadmConfig("cp-1", set); err != nil || string(extra) != "apiServer:\n  extraArgs:\n  - name: audit-log-path\n    value: '-'\n" {
		t.Errorf("kubeadm is to start an API server with %s, %v", extra, err)
	}
	before := filesOf(t, folder)
	if grow(t, folder, "cp-1", manifestsIn(t, runs, "cp-1")); !maps.Equal(before, filesOf(t, folder)) {
		t.Error("a node that runs what the repository says changes it")
	}
	put(t, runs, "kube-apiserver.yaml", strings.Replace(string(set.Of("kube-apiserver.yaml").Data), "    - kube-apiserver\n", "    - kube-apiserver\n    - --v=3\n", 1))
	grow(t, folder, "cp-1", manifestsIn(t, runs, "cp-1"))
	if now := wantNoChange(t, folder, "cp-1", runs).Of("kube-apiserver.yaml"); len(now.Volumes) != 1 {
		t.Errorf("with another flag it uses the ConfigMap no more: %s", now.Data)
	}
	r := grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1"))
	wantNoChange(t, folder, "cp-1", "testdata/kubeadm/1.37/cp-1")
	if want := []string{"kube-apiserver --audit-log-path", "kube-apiserver --audit-policy-file", "kube-apiserver --v"}; !slices.Equal(slices.Sorted(slices.Values(r.LostFlags)), want) {
		t.Errorf("lost are %v", r.LostFlags)
	}
}

// Base may have folders. A second file of the same Pod beside them would leave one that nothing uses, and that people go on to edit.
func TestBaseStaysWhereSomebodyHasMovedItsFiles(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.36/cp-1", "cp-1"))
	base := filesOf(t, folder)
	if err := os.Mkdir(filepath.Join(folder, "base/server"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(folder, "base/etcd.yaml"), filepath.Join(folder, "base/server/etcd.yaml")); err != nil {
		t.Fatal(err)
	}
	put(t, folder, baseFile, strings.Replace(base[baseFile], "- etcd.yaml", "- server/etcd.yaml", 1))
	grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1"))
	if filesOf(t, folder)["base/etcd.yaml"] != "" {
		t.Error("etcd is in base twice")
	}
	wantNoChange(t, folder, "cp-1", "testdata/kubeadm/1.37/cp-1")
}

func TestAnUpgradeIsWrittenWholeOrNotAtAll(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	grow(t, folder, "cp-1", manifestsIn(t, "testdata/kubeadm/1.36/cp-1", "cp-1"))
	before := filesOf(t, folder)
	r, err := importOne(t.Context(), os.DirFS(folder), "cp-1", manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1"))
	if err != nil {
		t.Fatal(err)
	}
	r.tree.Files["overlays/zz/none/\x00"] = nil // no file can have that name
	if err := r.Write(folder); err == nil {
		t.Error("no error")
	}
	if !maps.Equal(before, filesOf(t, folder)) {
		t.Errorf("left is %v", filesOf(t, folder))
	}
}

func TestAdd_MovesKubeadmChangesIntoBase(t *testing.T) {
	f := newTestFleet(t, "1.35", "cp-1")
	files := kubeadmFiles(t, "1.36", "cp-1")
	files["kube-scheduler.yaml"] = replaceOnce(t, files["kube-scheduler.yaml"], "    - --leader-elect=true\n", "    - --leader-elect=true\n    - --new=1\n")
	if r := f.adopt("cp-1", files); !r.BaseUpgraded || len(r.PatchedPods) > 0 || !slices.Equal(r.LostVolumes, []string{"kube-controller-manager flexvolume-dir"}) {
		t.Errorf("moved %v, patched %v, omissions %+v", r.BaseUpgraded, r.PatchedPods, r.Omissions)
	}
}

func TestImport_RecordsImageRepositoryOfBase(t *testing.T) {
	f := newTestFleet(t, "1.36", "cp-1")
	f.replace("base/etcd.yaml", "registry.k8s.io/", "mirror.example.com:5000/")
	if r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1")); !slices.Equal(r.ReplacingVariables, []string{"etcdImage"}) {
		t.Errorf("replacing %v", r.ReplacingVariables)
	}
	f.wantText("perch.yaml", "# replaces: mirror.example.com:5000/etcd:3.6.8-0\n")
}
