package pack

import (
	"bytes"
	"io"
	"testing"

	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

// Whatever is sent, there is a result within the limits. go-git reads the same objects from what is accepted.
func FuzzReceive(f *testing.F) {
	whole := small(f)
	f.Add(whole[:len(whole)-hashSize])
	for _, p := range [][]byte{chain(3, false), chain(3, true)} {
		f.Add(p[:len(p)-hashSize])
	}
	b := Limits{MaxBytes: 1 << 20, MaxObjects: 1000, MaxObjectBytes: 1 << 16, MaxInflatedBytes: 1 << 20, MaxDeltaDepth: 20}
	f.Fuzz(func(t *testing.T, content []byte) {
		content = signed(content) // else hardly anything would get further than that
		p, idx, err := index(t, bytes.NewReader(content), b)
		if err != nil {
			return
		}
		read := goGit(t, content, idx)
		if p.inflatedBytes > b.MaxInflatedBytes || len(read) != p.Objects {
			t.Fatalf("%d bytes unfolded; %d objects, and go-git reads %d", p.inflatedBytes, p.Objects, len(read))
		}
		for want, o := range read {
			r, err := o.Reader()
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(r)
			if err != nil {
				t.Fatal(err)
			}
			if got := plumbing.ComputeHash(o.Type(), body); got != want || int64(len(body)) > b.MaxObjectBytes {
				t.Errorf("what go-git reads as %s, of %d bytes, is %s", want, len(body), got)
			}
		}
	})
}

// goGit reads all objects of a pack by its index.
func goGit(t *testing.T, content, idx []byte) map[plumbing.Hash]plumbing.EncodedObject {
	t.Helper()
	fs := memfs.New()
	file, err := fs.Create("it.pack")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.Write(content); err != nil {
		t.Fatal(err)
	}
	index := idxfile.NewMemoryIndex()
	if err := idxfile.NewDecoder(bytes.NewReader(idx)).Decode(index); err != nil {
		t.Fatal(err)
	}
	pack := packfile.NewPackfile(index, fs, file, 0)
	entries, err := index.Entries()
	if err != nil {
		t.Fatal(err)
	}
	objects := map[plumbing.Hash]plumbing.EncodedObject{}
	for {
		e, err := entries.Next()
		if err == io.EOF {
			return objects
		}
		if err != nil {
			t.Fatal(err)
		}
		if objects[e.Hash], err = pack.GetByOffset(int64(e.Offset)); err != nil {
			t.Fatalf("%s at %d: %v", e.Hash, e.Offset, err)
		}
	}
}

// In a pack a checksum keeps the fuzzer from most deltas.
func FuzzDelta(f *testing.F) {
	base := []byte("twenty bytes of text")
	f.Add(base, appended(20, "more"))
	f.Add(base, delta(20, 10, copyOp(3, 4), insertOp("insert")))
	f.Add(base, delta(20, 0x10000, copyOp(0, 0)))
	f.Fuzz(func(t *testing.T, base, delta []byte) {
		if len(delta) < minDeltaBytes {
			return // there go-git differs from git, and perch follows git
		}
		if _, _, _, err := parseDeltaHeader(delta); err != nil {
			return // go-git, as git, reads a size that is cut off as if it went on with zeros
		}
		size, ops, err := parseDelta(delta, base)
		if size > 1<<20 {
			return
		}
		var got bytes.Buffer
		if err == nil {
			err = applyDelta(&got, base, ops, size)
		}
		if int64(got.Len()) > size {
			t.Fatalf("%d bytes of %d", got.Len(), size)
		}
		want, wantErr := packfile.PatchDelta(base, delta)
		if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%q, %v; go-git makes %q, %v", got.Bytes(), err, want, wantErr)
		}
	})
}
