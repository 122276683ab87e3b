//go:build packages

// Package release tests `make release`, `make install` and `go install` on clones of the current commit.
package release

import (
	"debug/buildinfo"
	"debug/macho"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const (
	repositoryRoot = "../../.."
	module         = "github.com/perch-gitops/perch"
)

var (
	release = readRelease()
	// A pre-release is the harder case, because its package version contains a tilde.
	version = release + "-rc.1"
	prefix  = "perch_" + version[1:] + "_"
)

func readRelease() string {
	data, err := os.ReadFile(filepath.Join(repositoryRoot, "cmd/perch/VERSION"))
	if err != nil {
		panic(err)
	}
	return strings.TrimSpace(string(data))
}

func TestMakeRelease(t *testing.T) {
	checkout := clone(t)
	run(t, checkout, "make release VERSION="+version)
	dist := filepath.Join(checkout, "dist")

	t.Run("the checksum file covers every file", func(t *testing.T) {
		want := []string{prefix + "darwin_arm64.tar.gz"}
		for _, arch := range []string{"amd64", "arm64"} {
			for _, extension := range []string{"cdx.json", "deb", "raw", "rpm", "tar.gz"} {
				want = append(want, prefix+"linux_"+arch+"."+extension)
			}
		}
		if got := strings.Fields(run(t, dist, "LC_ALL=C ls -I SHA256SUMS")); !slices.Equal(got, want) {
			t.Errorf("got files %q, want %q", got, want)
		}
		if got := strings.Fields(run(t, dist, "sha256sum --check --strict SHA256SUMS | cut -d: -f1")); !slices.Equal(got, want) {
			t.Errorf("got checksums for %q, want %q", got, want)
		}
	})
	t.Run("another checkout and environment produce the same files", func(t *testing.T) {
		other := clone(t)
		run(t, other, "echo draft > docs/notes.md; echo notes.md >> .git/info/exclude")
		run(t, other, "umask 077; TZ=Asia/Kolkata LC_ALL=C.UTF-8 TMPDIR="+t.TempDir()+" make release VERSION="+version)
		run(t, dist, "diff SHA256SUMS "+filepath.Join(other, "dist/SHA256SUMS"))
	})
	t.Run("all Linux formats contain the same binary", func(t *testing.T) {
		for _, arch := range []string{"amd64", "arm64"} {
			dir := t.TempDir()
			name := filepath.Join(dist, prefix+"linux_"+arch)
			run(t, dir, "dpkg-deb -x "+name+".deb deb; tar -xzf "+name+".tar.gz bin/perch; unsquashfs -q -n -d image "+name+".raw")
			run(t, dir, "cmp deb/usr/bin/perch bin/perch; cmp deb/usr/bin/perch image/usr/bin/perch")
			wantBuildSetting(t, filepath.Join(dir, "bin/perch"), "GOARCH", arch)
		}
	})
	t.Run("every format has the notices, and was built with the toolchain of releases", func(t *testing.T) {
		toolchain := run(t, checkout, "cat packaging/toolchain")
		for file, unpack := range map[string]string{
			"linux_amd64.deb": "dpkg-deb -x FILE .", "linux_arm64.tar.gz": "tar -xzf FILE",
			"linux_arm64.raw": "unsquashfs -q -n FILE", "darwin_arm64.tar.gz": "tar -xzf FILE",
		} {
			dir := t.TempDir()
			run(t, dir, strings.Replace(unpack, "FILE", filepath.Join(dist, prefix+file), 1))
			run(t, dir, `grep -qx 'Go `+toolchain+`: LICENSE' "$(find . -name THIRD-PARTY-NOTICES)"`)
			if got := run(t, dir, "go version $(find . -path '*/bin/perch')"); !strings.HasSuffix(got, ": "+toolchain) {
				t.Errorf("%s: got %q, want %s", file, got, toolchain)
			}
		}
		run(t, dist, "rpm -qL -p "+prefix+"linux_amd64.rpm | grep THIRD-PARTY-NOTICES")
	})
	t.Run("the macOS archive contains a Mach-O binary", func(t *testing.T) {
		dir := t.TempDir()
		run(t, dir, "tar -xzf "+filepath.Join(dist, prefix+"darwin_arm64.tar.gz"))
		binary, err := macho.Open(filepath.Join(dir, "bin/perch"))
		if err != nil {
			t.Fatal(err)
		}
		defer binary.Close()
		if binary.Cpu != macho.CpuArm64 {
			t.Errorf("got CPU %v, want arm64", binary.Cpu)
		}
	})
	t.Run("the packaged binary runs the first steps", func(t *testing.T) {
		dir := t.TempDir()
		run(t, dir, "dpkg-deb -x "+filepath.Join(dist, prefix+"linux_"+runtime.GOARCH+".deb")+" .")
		runFirstSteps(t, filepath.Join(dir, "usr/bin/perch"), version)
	})
}

func TestMakeRelease_RefusesBadInput(t *testing.T) {
	for name, tt := range map[string]struct{ script, want string }{
		"no version":              {"make release", "invalid version"},
		"a version without v":     {"make release VERSION=" + version[1:], "invalid version"},
		"another release":         {"make release VERSION=v0.4.0", "invalid version"},
		"a beta":                  {"make release VERSION=" + release + "-beta.1", "invalid version"},
		"uncommitted changes":     {"echo >> README.md; make release VERSION=" + version, "uncommitted changes"},
		"a tag on another commit": {"git tag -f " + version + " HEAD~1; make release VERSION=" + version, "names another commit"},
	} {
		t.Run(name, func(t *testing.T) {
			// The commit has to be untagged, or make would take the version from its tag.
			output, err := try(t, clone(t), "git tag --list | xargs git tag -d; "+tt.script)
			if err == nil || !strings.Contains(output, tt.want) {
				t.Errorf("got error %v and output %q, want %q", err, output, tt.want)
			}
		})
	}
}

func TestMakeInstall_HonorsPrefix(t *testing.T) {
	root := t.TempDir()
	run(t, clone(t), "make install PREFIX=/opt/perch DESTDIR="+root)
	if got := run(t, root, "echo */*"); got != "opt/perch" {
		t.Errorf("got the directories %q, want only opt/perch", got)
	}
	commands := run(t, root, "grep -ho '^Exec[A-Za-z]*=[^ ]*perch ' opt/perch/lib/systemd/system/*.service | cut -d= -f2 | sort -u")
	if commands != "/opt/perch/bin/perch" {
		t.Errorf("the units run %q, want /opt/perch/bin/perch", commands)
	}
	run(t, root, "opt/perch/bin/perch version; test -s opt/perch/share/man/man1/perch.1; test -s opt/perch/share/doc/perch/THIRD-PARTY-NOTICES")
}

func TestGoInstall_RunsTheFirstSteps(t *testing.T) {
	origin := clone(t)
	// A separate module cache keeps the test's versions out of the user's. It is filled from the user's cache where possible.
	modules := t.TempDir()
	install := func(t *testing.T, query string) string {
		dir := t.TempDir()
		run(t, dir, `
			export GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
			export GOMODCACHE=`+modules+` GOBIN=$PWD GOPRIVATE=`+module+`
			export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://`+origin+`.insteadOf GIT_CONFIG_VALUE_0=https://`+module+`
			go install -modcacherw `+module+"/cmd/perch@"+query)
		return filepath.Join(dir, "perch")
	}
	t.Run("without a tag", func(t *testing.T) {
		commit := run(t, origin, "git tag --list | xargs git tag -d > /dev/null; git rev-parse HEAD")
		runFirstSteps(t, install(t, commit), release+"-dev.g"+commit[:12])
	})
	t.Run("from a tag", func(t *testing.T) {
		run(t, origin, "git tag "+version)
		runFirstSteps(t, install(t, version), version)
	})
}

// runFirstSteps checks the version of a binary, and runs the tests of the README and of the tutorial with it. Those tests
// work in temporary directories.
func runFirstSteps(t *testing.T, perch, version string) {
	t.Helper()
	if got := run(t, t.TempDir(), perch+" version"); !strings.HasPrefix(got, "perch "+version+" ") {
		t.Errorf("got %q, want version %s", got, version)
	}
	for _, test := range []string{"TestREADME_AdoptsRecordedManifests", "TestGettingStarted_RunsInTheSandbox"} {
		if output := run(t, "../scripts", "PERCH="+perch+" go test -count=1 -v -run '^"+test+"$'"); !strings.Contains(output, "--- PASS: "+test) {
			t.Errorf("%s did not run:\n%s", test, output)
		}
	}
}

func wantBuildSetting(t *testing.T, binary, key, want string) {
	t.Helper()
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	for _, setting := range info.Settings {
		if setting.Key == key && setting.Value == want {
			return
		}
	}
	t.Errorf("%s was not built with %s=%s", binary, key, want)
}

// clone returns a new checkout of the current commit. Uncommitted changes are not tested.
func clone(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	run(t, repositoryRoot, "git -c advice.detachedHead=false clone -q . "+dir)
	return dir
}

func run(t *testing.T, dir, script string) string {
	t.Helper()
	output, err := try(t, dir, script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return output
}

func try(t *testing.T, dir, script string) (string, error) {
	// The variables of the make command that runs this test must not reach the ones that it starts.
	result := testutil.In(t, dir, "MAKEFLAGS=").Script(script)
	return strings.TrimSpace(result.Output), result.Err
}
