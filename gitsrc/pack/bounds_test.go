package pack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// endless gives a pack's start, and then bytes for ever. It counts what was read.
type endless struct {
	start []byte
	read  int
}

func (e *endless) Read(p []byte) (int, error) {
	if e.read < len(e.start) {
		n := copy(p[:1], e.start[e.read:])
		e.read += n
		return n, nil
	}
	e.read += len(p)
	return len(p), nil
}

func TestLimitsEndTheDownloadAtOnce(t *testing.T) {
	announced := []byte("PACK\x00\x00\x00\x02")
	announced = binary.BigEndian.AppendUint32(announced, 5_000_000)

	huge := newPack()
	huge.raw(blob, 2<<30, deflate(nil)[:2])
	binary.BigEndian.PutUint32(huge.bytes[8:], 1)

	hugeDelta := newPack()
	hugeDelta.ofs(hugeDelta.add(blob, []byte("base")), delta(4, 2<<30, copyOp(0, 4)))
	binary.BigEndian.PutUint32(hugeDelta.bytes[8:], 3)

	sum := newPack()
	for i := range 3 {
		sum.add(blob, bytes.Repeat([]byte{byte(i)}, 400))
	}
	binary.BigEndian.PutUint32(sum.bytes[8:], 4)

	small := someBounds
	small.MaxInflatedBytes = 1000
	for _, c := range []struct {
		name   string
		start  []byte
		b      Limits
		what   string
		limit  int64
		before int // bytes
	}{
		{"5,000,000 objects", announced, someBounds, "objects in a pack", 1_000_000, 12},
		{"a file of 2 GB", huge.bytes, someBounds, "bytes in one object", 32 << 20, 12 + 5},
		{"a delta that makes 2 GB", hugeDelta.bytes, someBounds, "bytes in one object", 32 << 20, len(hugeDelta.bytes)},
		{"many files that together are too much", sum.bytes, small, "inflated bytes", 1000, len(sum.bytes)},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := &endless{start: c.start}
			_, _, err := index(t, r, c.b)
			wantLimit(t, err, c.what, c.limit)
			if r.read > c.before {
				t.Errorf("%d bytes were read, and %d tell", r.read, c.before)
			}
		})
	}
}

func wantLimit(t *testing.T, err error, what string, most int64) {
	t.Helper()
	var tooMuch *limit.Error
	if !errors.As(err, &tooMuch) || *tooMuch != (limit.Error{What: what, Limit: most}) {
		t.Errorf("%v, want too many %s, of which %d are allowed", err, what, most)
	}
}

func TestEachBoundIsExact(t *testing.T) {
	m := newPack()
	text := strings.Repeat("a line of text\n", 10)
	base := m.add(blob, []byte(text))
	first := appended(150, "1")
	second := appended(151, "2")
	m.ofs(m.ofs(base, first), second)
	content := m.end()
	exact := Limits{
		MaxBytes:         int64(len(content)),
		MaxObjects:       3,
		MaxObjectBytes:   152,
		MaxInflatedBytes: 150 + 151 + 152 + int64(len(first)+len(second)),
		MaxDeltaDepth:    2,
	}
	if _, _, err := index(t, bytes.NewReader(content), exact); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		less func(*Limits) int64
	}{
		{"bytes downloaded", func(b *Limits) int64 { b.MaxBytes--; return b.MaxBytes }},
		{"objects in a pack", func(b *Limits) int64 { b.MaxObjects--; return b.MaxObjects }},
		{"bytes in one object", func(b *Limits) int64 { b.MaxObjectBytes--; return b.MaxObjectBytes }},
		{"inflated bytes", func(b *Limits) int64 { b.MaxInflatedBytes--; return b.MaxInflatedBytes }},
		{"deltas in a chain", func(b *Limits) int64 { b.MaxDeltaDepth--; return int64(b.MaxDeltaDepth) }},
	} {
		b := exact
		most := c.less(&b)
		_, _, err := index(t, bytes.NewReader(content), b)
		wantLimit(t, err, c.what, most)
	}
	if _, _, err := index(t, bytes.NewReader(content), Limits{}); err == nil {
		t.Error("bounds that allow nothing let it pass")
	}
	if _, _, err := index(t, bytes.NewReader(content), noBounds); err != nil {
		t.Errorf("bounds that allow all: %v", err)
	}
}

// hollow is a pack with an object that goes on and on, deflated to blocks of nothing.
func hollow() *bytes.Reader {
	m := newPack()
	m.raw(blob, mib, []byte{0x78, 0x01})
	binary.BigEndian.PutUint32(m.bytes[8:], 1)
	return bytes.NewReader(append(m.bytes, bytes.Repeat([]byte{0, 0, 0, 0xff, 0xff}, mib)...))
}

func TestNoMoreIsReadThanMayBeDownloaded(t *testing.T) {
	b := someBounds
	b.MaxBytes = 100_000
	r := hollow()
	_, _, err := index(t, r, b)
	wantLimit(t, err, "bytes downloaded", 100_000)
	if read := int(r.Size()) - r.Len(); read > 100_001 {
		t.Errorf("%d bytes were read", read)
	}
}

// git says how many deltas are on each other in a pack of its own.
func TestTheDepthIsTheOneThatGitCounts(t *testing.T) {
	r := newRepo(t)
	r.history(600, 2)
	r.git("", "repack", "-adfq", "--depth=250", "--window=10")
	for _, args := range [][]string{{"--delta-base-offset"}, nil} {
		content := r.pack(append(args, "--depth=250")...)
		git := newOracle(t)
		if _, err := git.index(content); err != nil {
			t.Fatal(err)
		}
		deepest := 0
		for line := range strings.Lines(git.git("", "verify-pack", "-s", "it.idx")) {
			if rest, found := strings.CutPrefix(line, "chain length = "); found {
				deepest, _ = strconv.Atoi(rest[:strings.IndexByte(rest, ':')])
			}
		}
		if deepest < 100 {
			t.Fatalf("no more than %d deltas on each other", deepest)
		}
		b := someBounds
		b.MaxDeltaDepth = deepest
		if _, _, err := index(t, bytes.NewReader(content), b); err != nil {
			t.Errorf("%d deltas on each other: %v", deepest, err)
		}
		b.MaxDeltaDepth--
		_, _, err := index(t, bytes.NewReader(content), b)
		wantLimit(t, err, "deltas in a chain", int64(deepest-1))
	}
}

func TestFiveThousandDeltasOnEachOther(t *testing.T) {
	for _, byName := range []bool{false, true} {
		content := chain(5000, byName)
		want, err := newOracle(t).index(content)
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = index(t, bytes.NewReader(content), someBounds)
		wantLimit(t, err, "deltas in a chain", 4095)
		if _, got, err := index(t, bytes.NewReader(content), noBounds); err != nil || !bytes.Equal(got, want) {
			t.Errorf("without a bound: %v, or not git's index", err)
		}
	}
}

// chain has a file, and deltas on each other that change it.
func chain(deltas int, byName bool) []byte {
	m := newPack()
	content := []byte("a file that gets a number: 0000")
	at, hash := m.add(blob, content), blobHash(content)
	for i := range deltas {
		next := fmt.Sprintf("%04d", i+1)
		d := delta(len(content), len(content), copyOp(0, len(content)-4), insertOp(next))
		if byName {
			m.ref(hash, d)
		} else {
			at = m.ofs(at, d)
		}
		copy(content[len(content)-4:], next)
		hash = blobHash(content)
	}
	return m.end()
}

// go-git has all the deltas of a chain in memory as it reads the last.
func TestTheDeltasOnEachOtherAreBoundedTogether(t *testing.T) {
	text := strings.Repeat("x", 100)
	m := newPack()
	at, together := m.add(blob, []byte(text)), 0
	for i := range 3 {
		d := delta(100, 100, insertOp(text[:99]), insertOp(strconv.Itoa(i)))
		at, together = m.ofs(at, d), together+len(d)
	}
	b := someBounds
	b.MaxObjectBytes = int64(together)
	if _, _, err := index(t, bytes.NewReader(m.end()), b); err != nil {
		t.Error(err)
	}
	b.MaxObjectBytes--
	_, _, err := index(t, bytes.NewReader(m.end()), b)
	wantLimit(t, err, "bytes in a delta chain", int64(together-1))
}
