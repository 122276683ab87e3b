package nodesource

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"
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

func compress(t *testing.T, data []byte) []byte {
	t.Helper()
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	if _, err := w.Write(data); errors.Join(err, w.Close()) != nil {
		t.Fatal(err)
	}
	return compressed.Bytes()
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
		for _, data := range [][]byte{archive, compress(t, archive)} {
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
		"followed by other data":                    slices.Concat(complete, complete),
		"decompress the archive":                    append(compress(t, complete), "Connection closed."...),
		"unpack any other format":                   []byte("\xfd7zXZ\x00\x00\x04"),
		`hard link to "gone"`:                       newArchive(t, tar.Header{Name: "a.yaml", Typeflag: tar.TypeLink, Linkname: "gone"}),
		"more than the manifest directory":          newArchive(t, tar.Header{Name: "kubernetes/admin.conf"}, tar.Header{Name: "kubernetes/manifests/a.yaml"}),
	} {
		if _, err := ExtractArchive(bytes.NewReader(data), t.TempDir()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestExtractArchive_AcceptsCommonPrograms(t *testing.T) {
	const file = "manifests/a.yaml"
	plain := newArchive(t, tar.Header{Name: file})
	for name, data := range map[string][]byte{
		"bsdtar pads compressed output with zeros":   append(compress(t, plain), make([]byte, 10000)...),
		"parallel compressors write several members": append(compress(t, plain[:600]), compress(t, plain[600:])...),
		"GNU tar writes labels and incremental directories": newArchive(t,
			tar.Header{Name: "label", Typeflag: typeGNUVolumeLabel}, tar.Header{Name: "manifests/", Typeflag: typeGNUDumpDir}, tar.Header{Name: file}),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if skipped, err := ExtractArchive(bytes.NewReader(data), dir); err != nil || len(skipped) > 0 {
				t.Fatalf("skipped %v, error %v", skipped, err)
			}
			wantSameFiles(t, filesOf(t, dir), map[string]string{"a.yaml": file})
		})
	}
}

func TestExtractArchive_LeavesNoSkippedFileUnlisted(t *testing.T) {
	archive := newArchive(t,
		tar.Header{Name: "._cp-1"},
		tar.Header{Name: "cp-1/", Typeflag: tar.TypeDir},
		tar.Header{Name: "cp-1/.DS_Store"},
		tar.Header{Name: "cp-1/._manifests"},
		tar.Header{Name: "cp-1/manifests/._notes"},
		tar.Header{Name: "cp-1/manifests/notes"},
		tar.Header{Name: "cp-1/manifests/empty/", Typeflag: tar.TypeDir},
		tar.Header{Name: "cp-1/manifests/old/a.yaml"},
		tar.Header{Name: "cp-1/manifests/pipe", Typeflag: tar.TypeFifo},
	)
	dir := t.TempDir()
	skipped, err := ExtractArchive(bytes.NewReader(archive), dir)
	if err != nil {
		t.Fatal(err)
	}
	scanned, err := ScanDir(dir, "cp-1", nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, file := range append(skipped, scanned.SkippedFiles...) {
		got = append(got, file.File)
	}
	slices.Sort(got)
	want := []string{"._cp-1", "._notes", "cp-1/.DS_Store", "cp-1/._manifests", "empty", "notes", "old", "pipe"}
	if !slices.Equal(got, want) {
		t.Errorf("skipped %q, want %q", got, want)
	}
}

func TestExtractArchive_LimitsSize(t *testing.T) {
	// The file contains its long name, so its links add up to more than the limit.
	large := strings.Repeat("a", 128<<10)
	headers := []tar.Header{{Name: large}, {Name: "0", Typeflag: tar.TypeLink, Linkname: large}}
	for i := range maxArchiveBytes / len(large) {
		headers = append(headers, tar.Header{Name: fmt.Sprint(i + 1), Typeflag: tar.TypeLink, Linkname: "0"})
	}
	for name, data := range map[string][]byte{
		"hard links count as copies":      newArchive(t, headers...),
		"all gzip members count together": bytes.Repeat(compress(t, make([]byte, 1<<20)), maxArchiveBytes>>20+1),
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := ExtractArchive(bytes.NewReader(data), t.TempDir()); !errors.Is(err, errArchiveTooLarge) {
				t.Errorf("error %.200v, want %v", err, errArchiveTooLarge)
			}
		})
	}
}
