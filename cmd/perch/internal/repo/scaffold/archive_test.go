package scaffold

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"testing"
)

// newArchive returns a tar archive in which each regular file contains its own name.
func newArchive(t *testing.T, headers ...tar.Header) []byte {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, header := range headers {
		content := ""
		if header.Typeflag == 0 {
			content = header.Name
		}
		header.Size = int64(len(content))
		if err := w.WriteHeader(&header); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, content); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

func TestExtractArchive_FindsManifestDirectory(t *testing.T) {
	for _, prefix := range []string{"", "./", "manifests/", "/etc/kubernetes/manifests/", "../"} {
		archive := newArchive(t,
			tar.Header{Name: "./" + prefix, Typeflag: tar.TypeDir},
			tar.Header{Name: prefix + "a.yaml"},
			tar.Header{Name: prefix + "b.yaml", Typeflag: tar.TypeLink, Linkname: prefix + "a.yaml"},
			tar.Header{Name: prefix + "link.yaml", Typeflag: tar.TypeSymlink, Linkname: "a.yaml"},
			tar.Header{Name: prefix + "backup/a.yaml"},
		)
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		if _, err := w.Write(archive); errors.Join(err, w.Close()) != nil {
			t.Fatal(err)
		}
		for _, data := range [][]byte{archive, compressed.Bytes()} {
			dir := t.TempDir()
			skipped, err := ExtractArchive(bytes.NewReader(data), dir)
			if err != nil || len(skipped) != 1 || skipped[0].File != "link.yaml" {
				t.Errorf("%q: skipped %v, error %v", prefix, skipped, err)
			}
			wantSameFiles(t, filesOf(t, dir), map[string]string{"a.yaml": prefix + "a.yaml", "b.yaml": prefix + "a.yaml"})
		}
	}
}

func TestExtractArchive_RejectsBadInput(t *testing.T) {
	complete := newArchive(t, tar.Header{Name: "a.yaml"}, tar.Header{Name: "b.yaml"})
	for want, data := range map[string][]byte{
		"the archive is empty":                      nil,
		"not a directory or a complete tar archive": []byte("sudo: a password is required\n"),
		"the archive is incomplete":                 complete[:1024],
		`read "a.yaml" from the archive`:            complete[:515],
		"more than the manifest directory":          newArchive(t, tar.Header{Name: "kubernetes/admin.conf"}, tar.Header{Name: "kubernetes/manifests/a.yaml"}),
	} {
		if _, err := ExtractArchive(bytes.NewReader(data), t.TempDir()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
