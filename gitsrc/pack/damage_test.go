package pack

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
)

// small is a pack with objects of each type and both kinds of deltas.
func small(t testing.TB) []byte {
	r := newRepo(t)
	r.Write("pod.yaml", "kind: Pod\n")
	r.CommitAll("a change")
	r.git("", "tag", "-a", "-m", "a tag", "v1")
	m := &made{bytes: r.pack()}
	m.objects = binary.BigEndian.Uint32(m.bytes[8:])
	m.bytes = m.bytes[:len(m.bytes)-hashSize]
	text := []byte(strings.Repeat("some text ", 3))
	base := m.add(blob, text)
	next := m.ofs(base, delta(len(text), 14, copyOp(0, 10), insertOp("more")))
	m.ofs(next, delta(14, 7, copyOp(7, 4), insertOp("end")))
	m.ref(blobHash(text), delta(len(text), 8, copyOp(2, 4), insertOp("name")))
	return m.end()
}

func TestEveryTruncationIsRefused(t *testing.T) {
	content := small(t)
	if _, _, err := index(t, bytes.NewReader(content), someBounds); err != nil {
		t.Fatal(err)
	}
	for n := range len(content) {
		if _, _, err := index(t, bytes.NewReader(content[:n]), someBounds); err == nil {
			t.Errorf("%d of %d bytes are taken for all", n, len(content))
		}
		if n < len(content)-hashSize {
			if _, _, err := index(t, bytes.NewReader(signed(content[:n])), someBounds); err == nil {
				t.Errorf("%d of %d bytes with a checksum are taken for all", n, len(content))
			}
		}
	}
}

func TestEveryFlippedByteIsRefused(t *testing.T) {
	content := small(t)
	for i := range content {
		flipped := bytes.Clone(content)
		flipped[i] ^= 1 << (i % 8)
		if _, _, err := index(t, bytes.NewReader(flipped), someBounds); err == nil {
			t.Errorf("a change of byte %d is not seen", i)
		}
	}
}

// A sender can make a checksum that matches.
func TestDamageWithAValidChecksumIsJudgedAsByGit(t *testing.T) {
	content := small(t)
	content = content[:len(content)-hashSize]
	git := newOracle(t)
	accepted := 0
	for i := range content {
		flipped := bytes.Clone(content)
		flipped[i] ^= 1 << (i % 8)
		flipped = signed(flipped)
		want, wantErr := git.index(flipped)
		_, got, err := index(t, bytes.NewReader(flipped), someBounds)
		if i == 7 && wantErr == nil { // version 3, which go-git does not read
			wantErr = errors.New("version 3")
		}
		if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want) {
			t.Errorf("byte %d changed: %v, and git says: %v", i, err, wantErr)
		}
		if err == nil {
			accepted++
		}
	}
	t.Logf("%d of %d changes make another sound pack", accepted, len(content))
}

func TestInvalidPacksAreRefused(t *testing.T) {
	text := []byte("twenty bytes of text")
	one := func(add func(m *made)) []byte {
		m := newPack()
		add(m)
		return m.end()
	}
	onText := func(delta []byte) []byte {
		return one(func(m *made) {
			base := m.add(blob, text)
			m.ofs(base, appended(20, "a longer delta, whose memory is used again"))
			m.ofs(base, delta)
		})
	}
	sound := one(func(m *made) { m.add(blob, text) })
	version := bytes.Clone(sound[:len(sound)-hashSize])
	version[7] = 4
	fewer := bytes.Clone(sound[:len(sound)-hashSize])
	fewer[11] = 0
	cyclic := one(func(m *made) {
		a, b := blobHash([]byte("a")), blobHash([]byte("b"))
		m.ref(a, appended(20, "b"))
		m.ref(b, appended(20, "a"))
	})
	for name, c := range map[string]struct {
		content []byte
		want    string
	}{
		"nothing at all":                {nil, "sent no pack"},
		"a page":                        {[]byte("<html>404 Not Found"), `invalid signature "<htm"`},
		"a version that there is not":   {signed(version), "unsupported version 4"},
		"a wrong checksum":              {append(bytes.Clone(sound[:len(sound)-1]), sound[len(sound)-1]^1), "checksum mismatch"},
		"something behind it":           {append(bytes.Clone(sound), '!'), "trailing data"},
		"more objects than announced":   {signed(fewer), "checksum mismatch"},
		"fewer objects than announced":  {one(func(m *made) { m.add(blob, text); m.objects++ }), "corrupt"},
		"type 0":                        {one(func(m *made) { m.add(0, text) }), "unknown object type 0"},
		"type 5":                        {one(func(m *made) { m.add(5, text) }), "unknown object type 5"},
		"a size too large for a number": {one(func(m *made) { m.raw(blob, math.MaxUint64, deflate(text)) }), "overflows"},
		"more content than announced":   {one(func(m *made) { m.raw(blob, 19, deflate(text)) }), "inflated data exceeds"},
		"less content than announced":   {one(func(m *made) { m.raw(blob, 21, deflate(text)) }), "inflated data is shorter"},
		"content that is not deflated":  {one(func(m *made) { m.raw(blob, 20, text) }), "zlib"},
		"the same object twice":         {one(func(m *made) { m.add(blob, text); m.add(blob, text) }), "appears twice"},
		"an object that a delta is too": {one(func(m *made) { m.ofs(m.add(blob, text), delta(20, 20, copyOp(0, 20))) }), "appears twice"},
		"the base of a name twice":      {one(func(m *made) { m.add(blob, text); m.add(blob, text); m.ref(blobHash(text), appended(20, "!")) }), ": base "},
		"a base that is not sent":       {one(func(m *made) { m.add(blob, text); m.ref([20]byte{1}, appended(20, "!")) }), "1 deltas have a base that is not in the pack"},
		"deltas to each other":          {cyclic, "2 deltas have a base that is not in the pack"},
		"a base inside another object":  {one(func(m *made) { m.ofs(m.add(blob, text)+1, appended(20, "!")) }), "not the start of an object"},
		"a base before the pack":        {one(func(m *made) { m.add(blob, text); m.ofs(-1000, appended(20, "!")) }), "not the start of an object"},
		"itself as its base":            {one(func(m *made) { m.add(blob, text); m.ofs(len(m.bytes), appended(20, "!")) }), "not the start of an object"},
		"a distance too large":          {one(func(m *made) { m.raw(ofsDelta, 4, bytes.Repeat([]byte{0xff}, 20)) }), "overflows"},
		"a delta that is empty":         {onText(nil), "invalid base size"},
		"a delta of its sizes only":     {onText(delta(20, 0)), "delta of 2 bytes"},
		"a delta of one size":           {onText([]byte{20}), "invalid result size"},
		"a delta with endless sizes":    {onText(bytes.Repeat([]byte{0xff}, 30)), "invalid base size"},
		"a delta to another base":       {onText(appended(19, "!")), "expects a base of 19 bytes"},
		"a copy behind the base's end":  {onText(delta(20, 4, copyOp(17, 4))), "copies bytes 17 to 21"},
		"a copy into memory that is spare": {one(func(m *made) {
			m.ofs(m.add(blob, make([]byte, minPooledBytes)), delta(minPooledBytes, 4, copyOp(minPooledBytes-2, 4)))
		}), "copies bytes"},
		"a copy far behind it":            {onText(delta(20, 4, copyOp(math.MaxUint32, 4))), "copies bytes"},
		"a copy of nothing, which is 64K": {onText(delta(20, 0x10000, copyOp(0, 0))), "copies bytes 0 to 65536"},
		"more than the delta says":        {onText(delta(20, 3, copyOp(0, 4))), "delta result exceeds"},
		"less than the delta says":        {onText(delta(20, 5, copyOp(0, 4))), "delta result is shorter"},
		"an operation that is reserved":   {onText(delta(20, 4, copyOp(0, 4), []byte{0})), "unknown instruction"},
		"half a copy":                     {onText(delta(20, 4, copyOp(0, 4)[:3])), "truncated instruction"},
		"half an insertion":               {onText(delta(20, 4, insertOp("text")[:3])), "truncated instruction"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := index(t, bytes.NewReader(c.content), someBounds)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
			if _, err := newOracle(t).index(c.content, "--strict"); err == nil {
				t.Error("git takes it for sound")
			}
		})
	}
}

// go-git would be at a loss with it later. git does not make it.
func TestWhatGoGitCannotReadIsRefusedAlthoughGitCan(t *testing.T) {
	for name, add := range map[string]func(m *made){
		"a delta to an empty object": func(m *made) { m.ofs(m.add(blob, nil), delta(0, 4, insertOp("text"))) },
		"a size in ten bytes": func(m *made) {
			size := append([]byte{0x80 | 4}, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0)
			m.ofs(m.add(blob, []byte("text")), append(append(size, 1), insertOp("!")...))
		},
	} {
		m := newPack()
		add(m)
		content := m.end()
		if _, err := newOracle(t).index(content, "--strict"); err != nil {
			t.Errorf("%s: git refuses it too: %v", name, err)
		}
		if _, _, err := index(t, bytes.NewReader(content), someBounds); err == nil {
			t.Errorf("%s is taken for sound", name)
		}
	}
}

// What the reader, the file or the context end with is nobody's corrupt pack.
func TestAnInterruptionIsNoCorruptPack(t *testing.T) {
	content := small(t)
	reset := errors.New("connection reset")
	for _, cut := range []error{reset, io.ErrUnexpectedEOF} {
		r := io.MultiReader(bytes.NewReader(content[:200]), iotest.ErrReader(cut))
		if _, _, err := index(t, r, someBounds); err != cut {
			t.Errorf("%v, want %v", err, cut)
		}
	}
	full, err := os.OpenFile("/dev/full", os.O_RDWR, 0)
	if err != nil {
		t.Skip(err) // Linux has it
	}
	defer full.Close()
	if _, err := Receive(t.Context(), full, bytes.NewReader(content), someBounds); err == nil || !strings.Contains(err.Error(), "write pack") {
		t.Errorf("a full disk: %v", err)
	}
	if _, _, err := index(t, iotest.ErrReader(nil), someBounds); !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("a reader that gives nothing: %v", err)
	}
}

// cancelling is a reader that ends the context when so many bytes are left.
type cancelling struct {
	*bytes.Reader
	left   int
	cancel func()
}

func (c cancelling) Read(p []byte) (int, error) {
	if c.Len() <= c.left {
		c.cancel()
	}
	return c.Reader.Read(p)
}

func TestTheContextEndsIt(t *testing.T) {
	content := small(t)
	for name, run := range map[string]func(ctx context.Context, cancel func()) io.Reader{
		"before the first byte": func(_ context.Context, cancel func()) io.Reader { cancel(); return bytes.NewReader(content) },
		"as deltas are unfolded": func(_ context.Context, cancel func()) io.Reader {
			return cancelling{bytes.NewReader(content), 0, cancel}
		},
		"as nothing unfolds": func(_ context.Context, cancel func()) io.Reader { return cancelling{hollow(), 4 * mib, cancel} },
	} {
		ctx, cancel := context.WithCancel(t.Context())
		f, err := os.Create(filepath.Join(t.TempDir(), "it.pack"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Receive(ctx, f, run(ctx, cancel), someBounds); err != context.Canceled {
			t.Errorf("%s: %v", name, err)
		}
		f.Close()
	}
}

// The two start with what SHAttered made of one SHA-1 (https://shattered.io).
func TestAnObjectThatWasMadeToCollideIsRefused(t *testing.T) {
	for _, file := range []string{"testdata/shattered-1.bin", "testdata/shattered-2.bin"} {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		hash := newObjectHasher()
		hash.Reset() // as an object they would not collide
		hash.Write(content)
		if sum, err := hash.sum(); err == nil {
			t.Errorf("%s is taken for %s", file, sum)
		}
		hash.start(3, int64(len(content)))
		hash.Write(content)
		if _, err := hash.sum(); err != nil {
			t.Errorf("the next object: %v", err)
		}
	}
}
