//go:build packages

package contents

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// The deb is installed, upgraded, removed and purged by the real dpkg, in an overlay of this machine: nothing of it stays.
func TestTheDebLivesAndDiesAsItShould(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	current, err := filepath.Abs(only(t, "*"+archNames["deb"][runtime.GOARCH]+".deb"))
	if err != nil {
		t.Fatal(err)
	}
	const enter = `mount -t tmpfs none "$1" && mkdir "$1/upper" "$1/work" "$1/root" &&
mount -t overlay none -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root" &&
mkdir -p "$1/root/package" && cp "$2" "$1/root/package/new.deb" && cp "$3" "$1/root/package/old.deb" && cp testdata/dpkg.sh "$1/root/package/" &&
mount -t tmpfs none "$1/root/run" && mount -t proc none "$1/root/proc" && mount --rbind /dev "$1/root/dev" &&
exec chroot "$1/root" sh /package/dpkg.sh /package/old.deb /package/new.deb`
	t.Log(testutil.Run(t, "unshare", "--mount", "sh", "-c", enter, "sh", dir, current, older(t, current)).Want(0))
}

// older is the same package with a version before it, and with another default configuration. As up to 0.4.0, that is a conffile.
func older(t *testing.T, path string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "old")
	run(t, "dpkg-deb", "-R", path, dir)
	edit(t, filepath.Join(dir, "DEBIAN/control"), "\nVersion: ", "\nVersion: 0.0.0~a~")
	edit(t, filepath.Join(dir, "usr/share/perch/perch.yaml"), "\nkind: ", "\n# an older default\nkind: ")
	run(t, "mv", filepath.Join(dir, "usr/share/perch/perch.yaml"), filepath.Join(dir, "etc/perch"))
	if err := os.WriteFile(filepath.Join(dir, "DEBIAN/conffiles"), []byte("/etc/perch/perch.yaml\n"), 0o644); err != nil { //nolint:gosec // dpkg-deb requires this mode.
		t.Fatal(err)
	}
	run(t, "dpkg-deb", "-Zgzip", "-z1", "-b", dir, dir+".deb")
	return dir + ".deb"
}

func edit(t *testing.T, path, from, to string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(data), from) {
		t.Fatalf("%s has no %q: %v", path, from, err)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(string(data), from, to, 1)), 0o644); err != nil { //nolint:gosec // as it was
		t.Fatal(err)
	}
}
