package edit

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestTree_KeepsAConcurrentEdit(t *testing.T) {
	for name, exists := range map[string]bool{"the file was modified": true, "the file was created": false} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write := func(text string) {
				if err := os.WriteFile(filepath.Join(dir, "b.yaml"), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if exists {
				write("old")
			}
			tree := NewTree(os.DirFS(dir), nil)
			if _, err := fs.ReadFile(tree, "b.yaml"); (err == nil) != exists {
				t.Fatalf("read b.yaml: %v", err)
			}
			write("theirs")
			tree.Put(map[string][]byte{"a.yaml": []byte("ours"), "b.yaml": []byte("ours")})
			gittest.AssertErrorContains(t, tree.Write(dir), "b.yaml was modified by another process")
			if data, err := os.ReadFile(filepath.Join(dir, "b.yaml")); string(data) != "theirs" {
				t.Errorf("b.yaml contains %q, error %v", data, err)
			}
			if _, err := os.Stat(filepath.Join(dir, "a.yaml")); err == nil {
				t.Error("a.yaml was not removed again")
			}
		})
	}
}
