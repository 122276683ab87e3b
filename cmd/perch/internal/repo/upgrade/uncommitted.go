package upgrade

import (
	"context"
	"io/fs"
	"slices"
	"strings"
)

// ListUncommittedFiles returns the sorted names of the files that affect a Pod and differ between a commit and the working
// tree. That includes files that Git does not track. It returns an error if the working tree does not render.
func ListUncommittedFiles(ctx context.Context, commit, workTree fs.FS, renderFleet Renderer) ([]string, error) {
	current := newEditedTree(workTree)
	if _, err := renderFleet(ctx, current); err != nil {
		return nil, err
	}
	// Only a rendering of the commit reveals a file that has been deleted.
	committed := newEditedTree(commit)
	renderFleet(ctx, committed) //nolint:errcheck,gosec // An invalid commit differs from the working tree in a file.
	names := slices.Concat(current.listReadFiles(), committed.listReadFiles())
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return hasSameText(commit, workTree, name) }), context.Cause(ctx)
}

// hasSameText reports whether two trees have the same file. It ignores line endings, which Git may convert on checkout.
func hasSameText(a, b fs.FS, name string) bool {
	textA, errA := fs.ReadFile(a, name)
	textB, errB := fs.ReadFile(b, name)
	normalize := func(text []byte) string { return strings.ReplaceAll(string(text), "\r\n", "\n") }
	return errA == nil && errB == nil && normalize(textA) == normalize(textB)
}
