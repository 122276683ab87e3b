//go:build package

package packages

import (
	"io"
	"os"
	"path/filepath"
	"strings"
)

// installed: the older package, by apt, as a person does it.
func installed(r *rig) {
	before := r.mark()
	r.followAgent()
	r.install(r.built.olderDeb)
	r.tl.Add("test    apt has installed %s", filepath.Base(r.built.olderDeb))

	// A unit that retries the skipped start would be activating.
	r.wantProperties("perch", map[string]string{
		"ActiveState": "inactive", "UnitFileState": "enabled", "Result": "exec-condition", "NRestarts": "0",
	})
	if failed := r.do("systemctl", "list-units", "--failed", "--plain", "--no-legend"); failed != "" {
		r.Errorf("failed: %s", failed)
	}
	if said := r.do("journalctl", "-u", "perch", "-p", "warning", "-o", "cat", "--no-pager", "--after-cursor="+before); said != "" {
		r.Errorf("it is not quiet: %s", said)
	}
	if len(r.manifests()) != 0 || r.exists("/var/lib/perch/state.json") {
		r.Error("it has done something")
	}
	if version := r.do("perch", "version"); !strings.Contains(version, olderVersion) {
		r.Errorf("perch version says %s, want %s", version, olderVersion)
	}
}

// install has apt install a package file of this machine.
func (r *rig) install(deb string) {
	r.Helper()
	place := "/srv/" + filepath.Base(deb)
	if err := copyFile(deb, r.g.At(place)); err != nil {
		r.Fatal(err)
	}
	r.do("apt-get", "install", "-q", "-y", "--no-install-recommends", place)
}

func (r *rig) wantProperties(unit string, want map[string]string) {
	r.Helper()
	for name, value := range want {
		if got := r.property(unit, name); got != value {
			r.Errorf("%s of %s is %q, want %q", name, unit, got, value)
		}
	}
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	defer out.Close()
	_, err = io.Copy(out, in)
	return err
}
