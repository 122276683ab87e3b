package review

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const etcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers: [{name: etcd, image: "registry.k8s.io/etcd:3.7.0-0", command: [etcd]}]
`

// A change from what cannot be read, or is broken, is not known to be one that the nodes accept.
func TestValidateSaysWhatItCannotCompare(t *testing.T) {
	r := gittest.New(t)
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\n")
	r.Write("a/kustomization.yaml", "resources: [etcd.yaml]\n")
	r.Write("a/etcd.yaml", etcdPod)
	whole := r.CommitAll("whole")
	r.Write("a/kustomization.yaml", "resources: [etcd.yaml, gone.yaml]\n")
	broken := r.CommitAll("broken")
	r.Write("a/kustomization.yaml", "resources: [etcd.yaml]\n")
	r.Write("a/etcd.yaml", strings.Replace(etcdPod, "3.7.0", "3.6.6", 1))
	r.CommitAll("older")
	partial := filepath.Join(t.TempDir(), "partial")
	r.Git("config", "uploadpack.allowFilter", "true")
	r.Git("clone", "-q", "--filter=blob:none", "file://"+r.Dir, partial)
	nodes := filepath.Join(t.TempDir(), "nodes.yaml")
	if err := os.WriteFile(nodes, []byte("apiVersion: perch/v1alpha1\nkind: Inventory\nnodes: [{name: cp-1}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, revision, refuses, warns, fails string }{
		{dir: r.Dir, revision: whole, refuses: "EtcdVersion"},
		{dir: r.Dir, revision: broken, warns: "is invalid at this revision"},
		{dir: partial, revision: whole, fails: "at " + whole + ": "},
	} {
		for _, options := range []Options{{}, {InventoryFile: nodes}} {
			report, err := reviewSince(t, c.dir, c.revision, options)
			said(t, report.Refusals, c.refuses)
			said(t, append(report.Warnings, report.DescribeNotCompared()...), c.warns)
			failed(t, err, c.fails)
		}
	}
}

func said(t *testing.T, list []Finding, want string) {
	t.Helper()
	if want == "" && len(list) > 0 || want != "" && (len(list) != 1 || !strings.Contains(list[0].String(), want)) {
		t.Errorf("%v, want %q", list, want)
	}
}

func failed(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("error %v, want %q", err, want)
	}
}
