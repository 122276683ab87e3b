//go:build package

package packages

import (
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// lastRelease and lastReleaseVersion are the commit and the version of the newest release.
const lastRelease, lastReleaseVersion = "5a0ddb4b", "v0.10.0"

func TestPackage_UpgradesTheLastRelease(t *testing.T) {
	released := buildReleasedDeb(t)
	r := newRig(t)
	r.scene("the released package applies a commit", func(r *rig) {
		r.followAgent()
		r.install(released)
		followed(r)
	})
	r.scene("it updates etcd, and rolls back a bad commit", changed)
	r.scene("it changes another Pod", func(r *rig) {
		r.git.Edit("node/web.yaml", "--note=1", "--note=2")
		r.commit = r.git.CommitAll("Change the note")
		r.until(time.Minute, "the commit is confirmed", func() bool { return r.confirmed(r.commit) })
	})
	r.scene("the upgrade restarts no Pod", upgraded)
	r.scene("the agent runs in the sandbox of the new unit", (*rig).reallyConfined)
}

// buildReleasedDeb returns the deb of lastRelease, with the version that its commit reports.
func buildReleasedDeb(t *testing.T) string {
	t.Helper()
	debs, err := filepath.Glob(filepath.Join(buildRelease(t, lastRelease, ""), "*.deb"))
	if err != nil || len(debs) != 1 {
		t.Fatalf("found the packages %q, want one (%v)", debs, err)
	}
	return debs[0]
}

// buildRelease builds the packages of a released commit with the scripts of that commit, and returns their directory.
func buildRelease(t *testing.T, commit, version string) string {
	t.Helper()
	source, dist := t.TempDir(), t.TempDir()
	testutil.Run(t, "git", "clone", "--quiet", "--shared", "--no-checkout", testutil.FindRoot(), source).Want(0)
	testutil.Run(t, "git", "-C", source, "checkout", "--quiet", commit).Want(0)
	testutil.In(t, "", "VERSION="+version, "COMMIT=", "ARCHES="+runtime.GOARCH).Run(filepath.Join(source, "packaging", "build.sh"), dist).Want(0)
	return dist
}
