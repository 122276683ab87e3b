package rollout_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/volumes"
)

func TestStandIn_StartFollowsDriftPolicy(t *testing.T) {
	for name, tc := range map[string]struct {
		report bool
		want   string
	}{
		"drift: heal restores the file": {false, ".:53 {}"},
		"drift: report keeps the edit":  {true, "edited"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, facts := standsInFor(t)
				root := t.TempDir()
				m.Volumes = rollout.Volumes{Dir: volumes.New(root), ReportDrift: tc.report}
				folder := configmap.Folder{Files: []configmap.File{{Path: "Corefile", Mode: 0o644, Data: []byte(".:53 {}")}}}
				next := withDNS(t, "c1", "dns:1", fmt.Sprintf("  annotations: {perch/stands-in-for: app=dns, %s: %q}\n# %s\n", configmap.Annotation, folder.Digest(), folder.Path()))
				next.Manifests[0].Volumes = []configmap.Folder{folder}
				m.apply(next, lifecycle.Confirmed)
				file := filepath.Join(root, folder.Digest(), "Corefile")
				if err := os.WriteFile(file, []byte("edited"), 0o644); err != nil {
					t.Fatal(err)
				}
				facts.Away = true
				for range 3 {
					m.look("other.yaml=o:1")
				}
				m.look("dns.yaml=dns:1 other.yaml=o:1")
				if got, err := os.ReadFile(file); string(got) != tc.want {
					t.Errorf("the file = %q, %v; want %q", got, err, tc.want)
				}
			})
		})
	}
}
