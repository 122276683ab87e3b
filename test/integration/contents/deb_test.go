//go:build packages

package contents

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
)

// readDeb reads an ar archive of three members: the format's version, what dpkg wants to know, and the files.
func readDeb(t *testing.T, b *built) {
	t.Helper()
	data, err := os.ReadFile(b.path)
	if err != nil {
		t.Fatal(err)
	}
	members := ar(t, data)
	if got := string(members["debian-binary"]); got != "2.0\n" {
		t.Fatalf("%s: debian-binary is %q", b.path, got)
	}
	b.files = untar(t, gunzip(t, members["data.tar.gz"]))
	control := untar(t, gunzip(t, members["control.tar.gz"]))
	b.config = strings.Fields(string(control["/conffiles"].data))
	b.scripts = map[string]string{}
	for _, name := range []string{"preinst", "postinst", "prerm", "postrm"} {
		script := control["/"+name]
		if script.mode.Perm() != 0o755 {
			t.Errorf("%s has mode %v", name, script.mode)
		}
		b.scripts[name] = string(script.data)
	}
	if want := "\nArchitecture: " + archNames["deb"][b.arch] + "\n"; !strings.Contains(string(control["/control"].data), want) {
		t.Errorf("no%sin\n%s", want, control["/control"].data)
	}
}

// ar gives the members of an archive: each has a header of 60 bytes and starts at an even place.
func ar(t *testing.T, data []byte) map[string][]byte {
	t.Helper()
	members := map[string][]byte{}
	rest, found := bytes.CutPrefix(data, []byte("!<arch>\n"))
	for found && len(rest) >= 60 {
		name := strings.TrimRight(string(rest[:16]), " /")
		size, err := strconv.Atoi(strings.TrimSpace(string(rest[48:58])))
		if err != nil || size > len(rest)-60 {
			t.Fatalf("member %s has size %q", name, rest[48:58])
		}
		members[name] = rest[60 : 60+size]
		rest = rest[min(len(rest), 60+size+size%2):]
	}
	return members
}

func gunzip(t *testing.T, data []byte) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return plain
}

func untar(t *testing.T, data []byte) map[string]file {
	t.Helper()
	files := map[string]file{}
	for r := tar.NewReader(bytes.NewReader(data)); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		owner := "root:root" // as the ids say; the names are for people
		if header.Uid != 0 || header.Gid != 0 {
			owner = strconv.Itoa(header.Uid) + ":" + strconv.Itoa(header.Gid)
		}
		files[clean(header.Name)] = file{mode: header.FileInfo().Mode(), owner: owner, data: content}
	}
}
