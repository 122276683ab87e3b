package nodecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

// Whoever holds a node is about to edit its manifests. Where the kubelet would ignore that he has to know.
func TestAHoldNamesTheManifestsThatWereUpdatedInPlace(t *testing.T) {
	folder := t.TempDir()
	for _, name := range []string{"etcd", "web"} {
		m, err := render.Parse(name+".yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: "+name+", namespace: kube-system}\n"))
		if err != nil {
			t.Fatal(err)
		}
		text := m.Bytes(1)
		if name == "etcd" {
			text = m.Update(1, "u1")
		}
		if err := os.WriteFile(filepath.Join(folder, m.File), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if said := formatUIDWarning(folder); !strings.Contains(said, "before you edit etcd.yaml manually, delete its metadata.uid") {
		t.Errorf("said is %q", said)
	}
	if said := formatUIDWarning(filepath.Join(folder, "none")); said != "" {
		t.Errorf("said is %q", said)
	}
}
