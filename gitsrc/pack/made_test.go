package pack

import (
	"bytes"
	"compress/zlib"
	"context"
	"crypto/sha1"
	"encoding/binary"
	"hash/adler32"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

const hashSize = sha1.Size

// made is a pack that is put together by hand.
type made struct {
	bytes   []byte
	objects uint32
}

func newPack() *made { return &made{bytes: []byte("PACK\x00\x00\x00\x02\x00\x00\x00\x00")} }

// object types of a pack
const (
	commit, tree, blob = 1, 2, 3
	ofsDelta, refDelta = 6, 7
)

// raw adds an object whose header announces a size, and gives its offset.
func (m *made) raw(kind byte, size uint64, rest ...[]byte) (offset int) {
	offset = len(m.bytes)
	m.objects++
	c := kind<<4 | byte(size&15)
	if size >>= 4; size > 0 {
		m.bytes = append(m.bytes, c|0x80)
		m.bytes = binary.AppendUvarint(m.bytes, size)
	} else {
		m.bytes = append(m.bytes, c)
	}
	for _, r := range rest {
		m.bytes = append(m.bytes, r...)
	}
	return offset
}

func (m *made) add(kind byte, content []byte) (offset int) {
	return m.raw(kind, uint64(len(content)), deflate(content))
}

func (m *made) ofs(base int, delta []byte) (offset int) {
	return m.raw(ofsDelta, uint64(len(delta)), distance(uint64(len(m.bytes)-base)), deflate(delta))
}

func (m *made) ref(base [20]byte, delta []byte) (offset int) {
	return m.raw(refDelta, uint64(len(delta)), base[:], deflate(delta))
}

// end gives the pack with the number of objects and its checksum.
func (m *made) end() []byte {
	binary.BigEndian.PutUint32(m.bytes[8:], m.objects)
	return signed(m.bytes)
}

func signed(content []byte) []byte {
	sum := sha1.Sum(content)
	return append(bytes.Clone(content), sum[:]...)
}

func deflate(content []byte) []byte {
	if len(content) <= math.MaxUint16/8 {
		return store(content)
	}
	var z bytes.Buffer
	w, _ := zlib.NewWriterLevel(&z, zlib.BestSpeed)
	w.Write(content)
	w.Close()
	return z.Bytes()
}

// store deflates a little as it is, which is a hundred times as fast.
func store(content []byte) []byte {
	n := uint16(len(content))
	z := append([]byte{0x78, 0x01, 0x01, byte(n), byte(n >> 8), byte(^n), byte(^n >> 8)}, content...)
	return binary.BigEndian.AppendUint32(z, adler32.Checksum(content))
}

func distance(d uint64) []byte {
	out := []byte{byte(d & 0x7f)}
	for d >>= 7; d > 0; d >>= 7 {
		d--
		out = append([]byte{0x80 | byte(d&0x7f)}, out...)
	}
	return out
}

// delta says what to make of a base of some size.
func delta(base, result int, ops ...[]byte) []byte {
	d := binary.AppendUvarint(nil, uint64(base))
	d = binary.AppendUvarint(d, uint64(result))
	return append(d, bytes.Join(ops, nil)...)
}

func copyOp(from, n int) []byte {
	return []byte{0xff, byte(from), byte(from >> 8), byte(from >> 16), byte(from >> 24), byte(n), byte(n >> 8), byte(n >> 16)}
}

func insertOp(text string) []byte { return append([]byte{byte(len(text))}, text...) }

// appended is a delta that puts a text behind a base.
func appended(base int, text string) []byte {
	var ops [][]byte
	for from := 0; from < base; from += 1 << 23 {
		ops = append(ops, copyOp(from, min(base-from, 1<<23)))
	}
	return delta(base, base+len(text), append(ops, insertOp(text))...)
}

func blobHash(content []byte) [20]byte {
	return sha1.Sum(append([]byte("blob "+strconv.Itoa(len(content))+"\x00"), content...))
}

// noBounds lets everything pass.
var noBounds = Limits{MaxBytes: math.MaxInt64, MaxObjects: math.MaxInt64, MaxObjectBytes: math.MaxInt64, MaxInflatedBytes: math.MaxInt64, MaxDeltaDepth: math.MaxInt}

// someBounds are those of a small node.
var someBounds = Limits{MaxBytes: 256 << 20, MaxObjects: 1_000_000, MaxObjectBytes: 32 << 20, MaxInflatedBytes: 4 << 30, MaxDeltaDepth: 4095}

// index receives a pack and gives its index.
func index(t testing.TB, content io.Reader, b Limits) (*Pack, []byte, error) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "it.pack"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p, err := Receive(context.Background(), f, content, b)
	if err != nil {
		if p != nil {
			t.Error("there is a pack beside the error")
		}
		return nil, nil, err
	}
	var idx bytes.Buffer
	if err := p.WriteIndex(&idx); err != nil {
		t.Fatal(err)
	}
	return p, idx.Bytes(), nil
}

const mib = 1 << 20
