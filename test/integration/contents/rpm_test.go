//go:build packages

package contents

import (
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// readRPM asks rpm for what a package says of its files, and reads them out of it.
func readRPM(t *testing.T, b *built) {
	t.Helper()
	content := untar(t, unpacked(t, b.path))
	b.files = map[string]file{}
	format := `[%{FILENAMES}|%{FILEMODES:octal}|%{FILEUSERNAME}:%{FILEGROUPNAME}|%{FILEFLAGS:fflags}|%{FILEDIGESTS}\n]`
	for line := range strings.Lines(query(t, b.path, format)) {
		fields := strings.Split(strings.TrimSpace(line), "|")
		bits, err := strconv.ParseUint(fields[1], 8, 32)
		if err != nil || len(fields) != 5 {
			t.Fatalf("%s: %v", line, err)
		}
		f := file{mode: fs.FileMode(bits & 0o777), owner: fields[2], data: content[fields[0]].data}
		if bits&0o170000 == 0o040000 {
			f.mode |= fs.ModeDir
		} else if f.digest() != fields[4] {
			t.Errorf("%s is not what its digest says", fields[0])
		}
		if fields[3] == "cn" { // %config(noreplace)
			b.config = append(b.config, fields[0])
		}
		b.files[fields[0]] = f
	}
	b.scripts = map[string]string{}
	for name, tag := range map[string]string{"preinst": "PREIN", "postinst": "POSTIN", "prerm": "PREUN", "postrm": "POSTUN"} {
		b.scripts[name] = query(t, b.path, "%{"+tag+"}")
	}
	if got := query(t, b.path, "%{ARCH}"); got != archNames["rpm"][b.arch] {
		t.Errorf("the architecture is %s", got)
	}
}

// unpacked is a package's files as a tar archive.
func unpacked(t *testing.T, path string) []byte {
	t.Helper()
	packed, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close() //nolint:errcheck // opened for reading: nothing is lost
	unpack := exec.Command("rpm2archive", "-n", "-")
	unpack.Stdin = packed
	out, err := unpack.Output()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func query(t *testing.T, path, format string) string {
	t.Helper()
	return run(t, "rpm", "-qp", "--qf", format, path)
}

// run gives what a command writes to its standard output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return testutil.In(t, "").Query(name, args...).Want(0)
}
