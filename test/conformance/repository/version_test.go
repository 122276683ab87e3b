package repository

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// runScript runs a shell script without the user's Git configuration, and returns its output.
func runScript(t *testing.T, dir, script string) string {
	t.Helper()
	return strings.TrimSpace(testutil.In(t, dir, "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=tester", "GIT_COMMITTER_NAME=tester", "EMAIL=tester@example.com").Script(script).Want(0))
}

func TestDescribeScript_NamesEveryTree(t *testing.T) {
	packaging := filepath.Join(testutil.FindRoot(), "packaging")
	dir := t.TempDir()
	runScript(t, dir, "mkdir -p packaging cmd/perch; cp '"+packaging+"/describe.sh' packaging; echo v1.2.0 > cmd/perch/VERSION")
	const commit = "git add -A; git commit -q --allow-empty -m change"
	for _, step := range []struct{ name, script, want string }{
		{"a source archive", "true", "v1.2.0-dev.0"},
		{"no tag", "git init -q; " + commit, "v1.2.0-dev.1.gHASH"},
		{"the tag of an earlier release", "git tag v1.1.0; " + commit, "v1.2.0-dev.2.gHASH"},
		{"uncommitted changes", "echo >> packaging/describe.sh", "v1.2.0-dev.2.gHASH-dirty"},
		{"a release candidate", commit + "; git tag v1.2.0-rc.1", "v1.2.0-rc.1"},
		{"the release", commit + "; git tag v1.2.0", "v1.2.0"},
		{"a commit after the release", commit, "v1.2.0-1-gHASH"},
		{"the next release", "echo v1.3.0 > cmd/perch/VERSION; " + commit, "v1.3.0-dev.6.gHASH"},
	} {
		got := runScript(t, dir, step.script+"; packaging/describe.sh")
		if got = regexp.MustCompile(`g[0-9a-f]{8}`).ReplaceAllString(got, "gHASH"); got != step.want {
			t.Errorf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
}

func TestBuildScript_WarnsInAnUntaggedShallowClone(t *testing.T) {
	packaging := filepath.Join(testutil.FindRoot(), "packaging")
	dir := t.TempDir()
	runScript(t, dir, "git init -q origin; cd origin; mkdir -p packaging cmd/perch; cp '"+packaging+"'/*.sh packaging; "+
		"echo v1.2.0 > cmd/perch/VERSION; git add -A; git commit -q -m one; git commit -q --allow-empty -m two")
	for _, tt := range []struct {
		name, clone string
		wantWarning bool
	}{
		{"a full clone", "git clone -q origin clone", false},
		{"a shallow clone", "git clone -q --depth 1 file://$PWD/origin clone", true},
		{"a shallow clone of a tag", "git clone -q --depth 1 file://$PWD/origin clone; git -C clone tag v1.2.0", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			// The clone has no Go code, so the build fails after it has chosen its version.
			output := runScript(t, dir, "rm -rf clone; "+tt.clone+"; env -u VERSION clone/packaging/build.sh dist 2>&1 || true")
			if strings.Contains(output, "sorts below earlier builds") != tt.wantWarning {
				t.Errorf("want a warning: %t, got:\n%s", tt.wantWarning, output)
			}
		})
	}
}

func TestRelease_IsTheOneThatUsersAreToldToInstall(t *testing.T) {
	const root = "../../.."
	release := strings.TrimPrefix(runScript(t, root, "cat cmd/perch/VERSION"), "v")
	const mention = `(download/v|perch_|@v|VERSION=v|PERCH_VERSION: |perch_version: v|install-perch )[0-9]+\.[0-9]+\.[0-9]+`
	for line := range strings.SplitSeq(runScript(t, root, "grep -r -I -n -o -E '"+mention+"' README.md docs examples"), "\n") {
		if !strings.HasSuffix(line, release) {
			t.Errorf("%s: want version %s", line, release)
		}
	}
}
