package nodesource

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// podWith is a Pod with lines of a container.
func podWith(lines string) string {
	return "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec:\n  containers:\n  - name: a\n    image: example.com/a:1\n" + lines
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
