package scaffold

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

func TestRenderCache_FollowsEdits(t *testing.T) {
	cache := newRenderCache()
	tree := fstest.MapFS{}
	for _, edit := range []struct{ name, file, content, value string }{
		{"a missing file", "o/kustomization.yaml", "resources: [a.yaml]\n", "1"},
		{"a new file", "o/a.yaml", podWith("    args: [\"${node.v}\"]\n"), "1"},
		{"another variable", "notes.txt", "", "2"},
		{"an edited file", "o/a.yaml", podWith("    args: [--x]\n"), "2"},
		{"a second kustomization", "o/Kustomization", "resources: []\n", "2"},
	} {
		tree[edit.file] = &fstest.MapFile{Data: []byte(edit.content)}
		vars := nodeselect.Vars{"v": edit.value}
		want, wantErr := render.OverlaysWithVariables(t.Context(), tree, []string{"o"}, "n", vars)
		got, err := cache.render(t.Context(), tree, []string{"o"}, "n", vars)
		if got.Digest() != want.Digest() || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("after %s: got %v, %v; want %v, %v", edit.name, got, err, want, wantErr)
		}
	}
}

// countingFS counts how often files are opened.
type countingFS struct {
	fs.FS
	opened *int
}

func (c countingFS) Open(name string) (fs.File, error) {
	*c.opened++
	return c.FS.Open(name)
}

// Each rendering reads the base, so the number of opened files measures the work without depending on a clock.
func TestImport_WorkIsLinearInNodes(t *testing.T) {
	newNode := func(i int) Node {
		name := fmt.Sprint("edge-", i)
		_, manifests := pods(t, name, map[string]string{"a.yaml": podWith(fmt.Sprintf("    args: [--only-%d]\n", i))})
		return Node{Node: nodeselect.Node{Name: name}, Manifests: manifests}
	}
	// The base has an optional flag, which each further node sets.
	f := testFleet{t, t.TempDir() + "/fleet"}
	f.adopt("edge-0", map[string]string{"a.yaml": podWith("    args: [\"--only-0\"]\n")})
	f.write("base/a.yaml", strings.Replace(f.read("base/a.yaml"), "--only-0", "${node.extra}", 1))
	f.extend(nodeselect.File, "  vars: {extra: --only-0}\n")
	tree := fstest.MapFS{}
	for name, text := range f.files() {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	countOpened := func(count int) (opened int) {
		var all []Node
		for i := range count {
			all = append(all, newNode(i+1))
		}
		if _, err := Import(t.Context(), countingFS{tree, &opened}, all); err != nil {
			t.Fatal(err)
		}
		return opened
	}
	if few, many := countOpened(4), countOpened(16); many > 4*few+few/4 {
		t.Errorf("4 nodes opened %d files, and 16 nodes opened %d", few, many)
	}
}
