package archive

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// errTooLarge ends an input that expands to more than a fuzzer can afford.
var errTooLarge = errors.New("the snapshot is too large")

type limitedWriter struct{ remaining int }

func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.remaining -= len(p); w.remaining < 0 {
		return 0, errTooLarge
	}
	return len(p), nil
}

func FuzzRead(f *testing.F) {
	description := exampleDescription
	description.Directories = map[string]Directory{"/etc": {Mode: 0o755}}
	var compressed bytes.Buffer
	stored, readErr := os.ReadFile("testdata/format-1.tar.zst")
	decoder, decoderErr := zstd.NewReader(nil)
	if err := errors.Join(readErr, decoderErr, Write(&compressed, description, exampleFiles, bytes.NewReader(exampleSnapshot))); err != nil {
		f.Fatal(err)
	}
	// No checksum stops the mutations of an uncompressed archive.
	plain, err := decoder.DecodeAll(compressed.Bytes(), nil)
	if decoder.Close(); err != nil {
		f.Fatal(err)
	}
	for _, seed := range [][]byte{stored, compressed.Bytes(), plain, exampleSnapshot, []byte("\x1f\x8b\x08"), []byte("BZh9"), []byte("-----BEGIN AGE ENCRYPTED FILE-----\n")} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		contents, err := Read(bytes.NewReader(file), nil, isSnapshot, func(int64) (io.Writer, error) { return &limitedWriter{1 << 20}, nil })
		if err != nil && !errors.As(err, new(*FormatError)) && !errors.Is(err, ErrEncrypted) && !errors.Is(err, errTooLarge) {
			t.Fatalf("error = %v, want a FormatError", err)
		}
		if contents == nil {
			return
		}
		isClean := func(path string) bool {
			return len(path) > 1 && path[0] == '/' && fs.ValidPath(path[1:]) && path != "/."
		}
		for _, file := range contents.Files {
			if !isClean(file.Path) || file.Mode != file.Mode.Perm() || contents.Description.Files[file.Path] != hashFile(file) {
				t.Errorf("the file %q with the mode %v was accepted", file.Path, file.Mode)
			}
		}
		for path := range contents.Description.Directories {
			if !isClean(path) {
				t.Errorf("the directory %q was accepted", path)
			}
		}
	})
}
