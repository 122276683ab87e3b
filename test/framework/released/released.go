// Package released builds the last release of perch from its commit, for tests that upgrade it or run beside it.
package released

import (
	"path/filepath"
	"runtime"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// Commit and Version identify the last release.
const (
	Commit  = "257af064"
	Version = "v0.11.0"
)

// BuildPackages builds the deb and the rpm with the release's own scripts, and returns their directory. If version is
// empty, they have the version that the commit reports.
func BuildPackages(t *testing.T, version string) string {
	t.Helper()
	dist := t.TempDir()
	script := filepath.Join(checkOut(t), "packaging", "build.sh")
	testutil.In(t, "", "VERSION="+version, "COMMIT=", "ARCHES="+runtime.GOARCH).Run(script, dist).Want(0)
	return dist
}

// BuildBinary builds only the binary, which reports Version, and returns its path.
func BuildBinary(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "perch")
	source := testutil.In(t, checkOut(t), "CGO_ENABLED=0")
	source.Run("go", "build", "-trimpath", "-ldflags=-s -w -X main.version="+Version, "-o", binary, "./cmd/perch").Want(0)
	return binary
}

func checkOut(t *testing.T) string {
	t.Helper()
	source := t.TempDir()
	testutil.Run(t, "git", "clone", "--quiet", "--shared", "--no-checkout", testutil.FindRoot(), source).Want(0)
	testutil.Run(t, "git", "-C", source, "checkout", "--quiet", Commit).Want(0)
	return source
}
