//go:build bench

package bench

import (
	"os"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// newRepository has the example fleet in its work tree, not committed yet.
func newRepository(b testing.TB) *gittest.Repo {
	b.Helper()
	r := gittest.New(b)
	if err := os.CopyFS(r.Dir, os.DirFS("../../../examples/fleet")); err != nil {
		b.Fatal(err)
	}
	return r
}

// serve returns the URL of a real HTTP server on the loopback. What it uses counts for nobody.
func serve(r *gittest.Repo) string {
	url, _ := r.Serve("127.0.0.1")
	return url
}
