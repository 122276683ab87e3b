package explain

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// mounting is a Pod that mounts one file.
func mounting(t *testing.T, data string) *render.Manifest {
	t.Helper()
	folder := configmap.Directory{Files: []configmap.File{{Path: "policy.yaml", Mode: 0o644, Data: []byte(data)}}}
	m, err := render.Parse("a.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: a, annotations: {perch/volumes: "+folder.Digest()+"}}\nspec:\n"+
		"  containers: [{name: a, image: a}]\n  volumes: [{name: audit, hostPath: {path: "+folder.Path()+"}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	m.Volumes = []configmap.Directory{folder}
	return &m
}

func TestAChangedFileIsShownAsText(t *testing.T) {
	e := DescribeChange(manifestdir.Change{Action: manifestdir.Replace, File: "a.yaml", Old: mounting(t, "level: None\n"), New: mounting(t, "level: \x1b[31mAll\n")})
	if e.Reason != "changed: file audit/policy.yaml" {
		t.Errorf("why: %s", e.Reason)
	}
	if !strings.HasSuffix(e.Diff, "--- a/audit/policy.yaml\n+++ b/audit/policy.yaml\n@@ -1 +1 @@\n-level: None\n+level: \\x1b[31mAll\n") {
		t.Errorf("it shows\n%s", e.Diff)
	}
	e = DescribeChange(manifestdir.Change{Action: manifestdir.Add, File: "a.yaml", New: mounting(t, "\x00")})
	if !strings.HasSuffix(e.Diff, "+binary data (1 bytes)\n") {
		t.Errorf("a new one shows\n%s", e.Diff)
	}
}
