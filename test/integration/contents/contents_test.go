//go:build packages

package contents

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// What every package has, but for the man pages, and what only one kind has.
var (
	always = map[string]fs.FileMode{
		"/usr/bin/perch":                                           0o755,
		"/usr/lib/systemd/system/perch.service":                    0o644,
		"/usr/lib/systemd/system/perch-renew-certificates.service": 0o644,
		"/usr/lib/systemd/system/perch-renew-certificates.timer":   0o644,
		"/etc/perch": 0o755 | fs.ModeDir,
		"/usr/share/bash-completion/completions/perch":    0o644,
		"/usr/share/fish/vendor_completions.d/perch.fish": 0o644,
		"/usr/share/perch":                    0o755 | fs.ModeDir,
		"/usr/share/perch/schemas":            0o755 | fs.ModeDir,
		"/usr/share/perch/schemas/agent.json": 0o644,
		"/usr/share/perch/schemas/fleet.json": 0o644,
		"/usr/share/doc/perch/README.md":      0o644,
		"/usr/share/doc/perch/SECURITY.md":    0o644,
		"/usr/share/doc/perch/sbom.cdx.json":  0o644,
	}
	kinds = map[string]map[string]fs.FileMode{
		"deb": {
			"/usr/share/perch/perch.yaml":              0o644,
			"/usr/share/doc/perch/copyright":           0o644,
			documentation + noticesFile:                0o644,
			"/usr/share/doc/perch/changelog.gz":        0o644,
			"/usr/share/doc/perch/changelog.Debian.gz": 0o644,
			"/usr/share/lintian/overrides/perch":       0o644,
			"/usr/share/zsh/vendor-completions/_perch": 0o644,
		},
		"rpm": {
			"/etc/perch/perch.yaml":                    0o644,
			"/usr/share/doc/perch":                     0o755 | fs.ModeDir,
			"/usr/share/doc/perch/CHANGELOG.md":        0o644,
			"/usr/share/licenses/perch":                0o755 | fs.ModeDir,
			"/usr/share/licenses/perch/LICENSE":        0o644,
			"/usr/share/licenses/perch/" + noticesFile: 0o644,
			"/usr/share/zsh/site-functions/_perch":     0o644,
		},
	}
)

const documentation = "/usr/share/doc/perch/"

// pages are the documents and the examples, which the README's links lead to.
func pages(t *testing.T) map[string]fs.FileMode {
	t.Helper()
	all := map[string]fs.FileMode{documentation + "examples": 0o755 | fs.ModeDir}
	folders := []string{"docs"}
	examples, err := os.ReadDir("../../../examples")
	if err != nil {
		t.Fatal(err)
	}
	for _, example := range examples {
		if example.IsDir() && example.Name() != "testdata" {
			folders = append(folders, "examples/"+example.Name())
		}
	}
	for _, folder := range folders {
		err := fs.WalkDir(os.DirFS("../../.."), folder, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || strings.HasSuffix(name, ".go") { // Go files only embed an example in the binary.
				return err
			}
			all[documentation+name] = 0o644
			info, err := entry.Info()
			if entry.IsDir() {
				all[documentation+name] = 0o755 | fs.ModeDir
			} else if err == nil && info.Mode()&0o100 != 0 {
				all[documentation+name] = 0o755 // a script
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// Nothing but this: no manifest, no state, no file that another package may have.
func TestAPackageHasExactlyTheseFiles(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		want := maps.Clone(always)
		maps.Copy(want, kinds[b.kind])
		maps.Copy(want, pages(t))
		for name, f := range b.files {
			mode, wanted := want[name]
			delete(want, name)
			switch {
			case f.owner != "root:root":
				t.Errorf("%s belongs to %s", name, f.owner)
			case strings.HasPrefix(name, "/usr/share/man/") && !f.mode.IsDir():
				if f.mode != 0o644 {
					t.Errorf("%s has mode %v", name, f.mode)
				}
			case wanted && f.mode != mode:
				t.Errorf("%s has mode %v, want %v", name, f.mode, mode)
			case !wanted && (!f.mode.IsDir() || b.kind == "rpm" || f.mode.Perm() != 0o755): // a deb has the folders above its files, too
				t.Errorf("%s is too much (%v)", name, f.mode)
			}
		}
		for name := range want {
			t.Errorf("%s is missing", name)
		}
	})
}

func TestWhatIsCopiedIsTheProjectsOwn(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		defaults := map[string]string{"deb": "/usr/share/perch/perch.yaml", "rpm": "/etc/perch/perch.yaml"}[b.kind]
		sources := map[string]string{defaults: "packaging/perch.yaml", documentation + "README.md": "README.md",
			"/usr/lib/systemd/system/perch.service": "packaging/perch.service"}
		for name, mode := range pages(t) {
			if !mode.IsDir() {
				sources[name] = strings.TrimPrefix(name, documentation)
			}
		}
		for name, of := range sources {
			if string(b.files[name].data) != source(t, of) {
				t.Errorf("%s is not %s: run make packages", name, of)
			}
		}
	})
}

func TestTheOperatorsConfigurationIsKept(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		// The deb has no conffile, because dpkg would ask about it during an upgrade.
		if want := map[string][]string{"rpm": {"/etc/perch/perch.yaml"}}[b.kind]; !slices.Equal(b.config, want) {
			t.Errorf("configuration files are %q", b.config)
		}
	})
}

func TestTheScriptsAreThoseOfTheProject(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		for name, script := range b.scripts {
			if strings.TrimSpace(script) != strings.TrimSpace(source(t, "packaging/maintainer/"+name)) {
				t.Errorf("%s is another", name)
			}
			check := exec.Command("sh", "-n")
			check.Stdin = strings.NewReader(script)
			if out, err := check.CombinedOutput(); err != nil {
				t.Errorf("%s: %v: %s", name, err, out)
			}
			if !strings.Contains(script, "\nset -e\n") {
				t.Errorf("%s goes on after a failure", name)
			}
		}
	})
}

func TestTheCompletionsAreWhole(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		zsh := map[string]string{"deb": "/usr/share/zsh/vendor-completions/_perch", "rpm": "/usr/share/zsh/site-functions/_perch"}[b.kind]
		for name, want := range map[string]string{"/usr/share/bash-completion/completions/perch": "complete -o default -F __start_perch perch",
			"/usr/share/fish/vendor_completions.d/perch.fish": "complete -c perch", zsh: "#compdef perch"} {
			if !strings.Contains(string(b.files[name].data), want) {
				t.Errorf("%s completes nothing", name)
			}
		}
	})
}
