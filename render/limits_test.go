package render

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

func TestLinksAndIrregularFilesAreRefused(t *testing.T) {
	base := one("patches: [{path: sub/x.yaml}]")
	for name, mode := range map[string]fs.FileMode{"is a symbolic link": fs.ModeSymlink, "is neither a file nor a directory": fs.ModeNamedPipe} {
		for _, file := range []string{"o/sub/x.yaml", "o/sub", "o/p.yaml", "o/kustomization.yaml", "o"} {
			tree := treeOf(base)
			tree["o/sub/x.yaml"] = &fstest.MapFile{Data: []byte("a: b\n")}
			for f := range tree {
				if strings.HasPrefix(f, file+"/") {
					tree["real"+strings.TrimPrefix(f, file)] = tree[f]
					delete(tree, f)
				}
			}
			tree[file] = &fstest.MapFile{Data: []byte("/etc"), Mode: mode | 0o777}
			for with, tree := range map[string]fs.FS{"with ReadDir": tree, "without ReadDir": &plainFS{FS: tree}} {
				if _, err := overlays(t, tree, "o"); err == nil || !strings.Contains(err.Error(), `"`+file+`" `+name) {
					t.Errorf("%s, %s: %v", file, with, err)
				}
			}
		}
	}
}

func TestLimits(t *testing.T) {
	tree := treeFile(t, "testdata/control-plane.txtar")
	for name, tt := range map[string]struct {
		set  func(*limits)
		want string
	}{
		"files":    {func(l *limits) { l.maxFiles = 10 }, "exceeds the limit of 10 files"},
		"bytes":    {func(l *limits) { l.maxReadBytes = 1000 }, "total file size exceeds 1000 bytes"},
		"depth":    {func(l *limits) { l.maxDepth = 2 }, "exceed the limit of 2 nesting levels"},
		"visits":   {func(l *limits) { l.maxKustomizations = 3 }, "or 3 in total"},
		"pods":     {func(l *limits) { l.maxObjects = 2 }, "3 objects, exceeding the limit of 2"},
		"included": {func(l *limits) { l.maxIncludedBytes = 500 }, `exceeds the limit of 500 bytes of resources`},
		"rendered": {func(l *limits) { l.maxRenderedBytes = 500 }, "rendered output exceeds 500 bytes"},
	} {
		r := renderer{limits: defaultLimits, run: runKustomize}
		tt.set(&r.limits)
		_, err := r.renderOverlays(context.Background(), tree, []string{"overlays/cp"}, "cp-1")
		if err == nil || !strings.Contains(err.Error(), tt.want) || !errors.As(err, new(Problems)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestOverlays_RefusesAKustomizationWithCostlyAliases(t *testing.T) {
	images := "images: [{name: &a " + strings.Repeat("x", 100_000) + "}" + strings.Repeat(", {name: *a}", 200) + "]"
	if _, err := overlays(t, treeOf(one(images)), "o"); err == nil || !strings.Contains(err.Error(), "aliases expand to more than 16 MiB") {
		t.Errorf("got %.200v", err)
	}
}
