//go:build package

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// lastRelease and lastReleaseVersion are the commit and the version of the newest release.
const lastRelease, lastReleaseVersion = "3fa302b7", "v0.6.0"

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
}

// buildReleasedDeb returns the deb of lastRelease, with the version that its commit reports.
func buildReleasedDeb(t *testing.T) string {
	t.Helper()
	debs, err := filepath.Glob(filepath.Join(buildLastRelease(t, ""), "*.deb"))
	if err != nil || len(debs) != 1 {
		t.Fatalf("found the packages %q, want one (%v)", debs, err)
	}
	return debs[0]
}

// buildLastRelease builds the packages of lastRelease with the scripts of that commit, and returns their directory.
func buildLastRelease(t *testing.T, version string) string {
	t.Helper()
	module, err := node.ModuleRoot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	source, dist := t.TempDir(), t.TempDir()
	for _, argv := range [][]string{
		{"git", "clone", "--quiet", "--shared", "--no-checkout", filepath.Dir(module), source},
		{"git", "-C", source, "checkout", "--quiet", lastRelease},
		{filepath.Join(source, "packaging", "build.sh"), dist},
	} {
		command := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		command.Env = append(os.Environ(), "VERSION="+version, "COMMIT=", "ARCHES="+runtime.GOARCH)
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	return dist
}
