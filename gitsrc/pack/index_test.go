package pack

import (
	"bytes"
	"crypto/sha1"
	"flag"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/go-git/go-git/v5/plumbing"
)

var times = flag.Int("times", 1, "make the packs whose index git makes, too, so many times as large")

func TestTheIndexIsTheOneThatGitMakes(t *testing.T) {
	single := newRepo(t)
	single.Write("pod.yaml", "kind: Pod\n")
	single.CommitAll("a change")

	long := newRepo(t)
	long.history(*times*400, *times*8)
	long.git("", "repack", "-adfq", "--depth=250", "--window=20")

	odd := newRepo(t)
	odd.git("", "commit", "-q", "--allow-empty", "-m", "an empty tree")
	odd.git("", "tag", "-a", "-m", "a tag", "v1")
	odd.git("", "tag", "-a", "-m", "a tag of a tag", "v2", "v1")
	odd.Write("empty", "")
	odd.Write("a/b/c/d/e/f", strings.Repeat("deep\n", 1000))
	if err := os.Symlink("empty", filepath.Join(odd.Dir, "link")); err != nil {
		t.Fatal(err)
	}
	odd.CommitAll("a change")

	large := newRepo(t)
	noise := make([]byte, *times<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	large.Write("noise", string(noise))
	large.Write("text", strings.Repeat("the same line again\n", *times<<16))
	large.CommitAll("a change")
	noise[len(noise)/2]++
	large.Write("noise", string(noise))
	large.CommitAll("a change")

	for name, content := range map[string][]byte{
		"one commit":                           single.pack(),
		"no object":                            []byte(single.git("", "pack-objects", "-q", "--stdout")),
		"deep deltas by offset":                long.pack("--depth=250", "--delta-base-offset"),
		"deep deltas by name":                  long.pack("--depth=250"),
		"no deltas":                            long.pack("--depth=0", "--no-reuse-delta"),
		"tags, an empty tree, a link, folders": odd.pack("--delta-base-offset"),
		"large files, deltas to each other":    large.pack("--delta-base-offset"),
		"large files, as they are":             []byte(large.git("", "-c", "core.bigFileThreshold=512k", "pack-objects", "-q", "--revs", "--all", "--stdout", "--no-reuse-delta")),
	} {
		t.Run(name, func(t *testing.T) {
			git := newOracle(t)
			want, err := git.index(content, "--strict")
			if err != nil {
				t.Fatal(err)
			}
			p, got, err := index(t, bytes.NewReader(content), someBounds)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, want) {
				t.Errorf("an index of %d bytes, git's has %d, and they are not the same", len(got), len(want))
			}
			if sum := content[len(content)-hashSize:]; !bytes.Equal(p.Hash[:], sum) {
				t.Errorf("a pack %s, want %x", p.Hash, sum)
			}
			t.Logf("%d objects, %d deltas, %d bytes, %d bytes unfolded", p.Objects, p.numDeltas, len(content), p.inflatedBytes)
			git.fsck(content, got)
		})
	}
}

func TestAPackIsTheSameInWhateverPiecesItArrives(t *testing.T) {
	r := newRepo(t)
	r.history(50, 10)
	content := r.pack("--delta-base-offset")
	want, err := newOracle(t).index(content)
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range map[string]io.Reader{
		"byte by byte":                iotest.OneByteReader(bytes.NewReader(content)),
		"half of what is asked":       iotest.HalfReader(bytes.NewReader(content)),
		"the end with the last bytes": iotest.DataErrReader(bytes.NewReader(content)),
	} {
		if _, got, err := index(t, r, someBounds); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %v, or not git's index", name, err)
		}
	}
}

func TestTheFileIsWhatWasSent(t *testing.T) {
	r := newRepo(t)
	r.history(200, 10)
	content := r.pack()
	f, err := os.Create(filepath.Join(t.TempDir(), "it.pack"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := Receive(t.Context(), f, bytes.NewReader(content), someBounds); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the file has %d bytes and is not what was sent: %v", len(got), err)
	}
}

func TestOffsetsOfMoreThan31BitsHaveATableOfTheirOwn(t *testing.T) {
	r := newRepo(t)
	r.history(50, 10)
	content := r.pack()
	// git can be told to take 1,000 bytes for that much.
	want, err := newOracle(t).index(content, "--index-version=2,0x3e7")
	if err != nil {
		t.Fatal(err)
	}
	p, plain, err := index(t, bytes.NewReader(content), someBounds)
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if err := p.writeIndex(&got, 1000); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), want) || bytes.Equal(want, plain) {
		t.Error("not git's index")
	}
}

func TestTheCommitsOfAPackAreKnown(t *testing.T) {
	m := newPack()
	m.add(blob, []byte("kind: Pod\n"))
	text := []byte("tree 0\n")
	first := m.add(commit, text)
	m.ofs(first, appended(len(text), "by its place"))
	m.ref(sha1.Sum([]byte("commit 7\x00tree 0\n")), appended(len(text), "by its name"))
	p, _, err := index(t, bytes.NewReader(m.end()), someBounds)
	if err != nil {
		t.Fatal(err)
	}
	want := []plumbing.Hash{
		plumbing.ComputeHash(plumbing.CommitObject, text),
		plumbing.ComputeHash(plumbing.CommitObject, append(bytes.Clone(text), "by its place"...)),
		plumbing.ComputeHash(plumbing.CommitObject, append(bytes.Clone(text), "by its name"...)),
	}
	if got := p.Commits(); !slices.Equal(got, want) {
		t.Errorf("the commits are %v, want %v", got, want)
	}
}

// Bases of 6 MB, of which only two can be held at a time, each needed again after others were built on it.
func TestEvictedBasesAreRebuilt(t *testing.T) {
	content := largeBases(4)
	want, err := newOracle(t).index(content)
	if err != nil {
		t.Fatal(err)
	}
	p, got, err := index(t, bytes.NewReader(content), someBounds)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("not git's index")
	}
	once := int64(p.Objects) * (6 << 20)
	if p.inflatedBytes < once+10<<20 {
		t.Errorf("%d bytes unfolded: no base was built again", p.inflatedBytes)
	}
}

// largeBases has a chain of versions of a file of 6 MB. On each of them grow the next version, and a side branch that
// parts again.
func largeBases(versions int) []byte {
	m := newPack()
	base, size := m.add(blob, bytes.Repeat([]byte("x"), 6<<20)), 6<<20
	grow := func(on, onSize int, text string) (offset, size int) {
		return m.ofs(on, appended(onSize, text)), onSize + len(text)
	}
	for v := range versions {
		side, sideSize := grow(base, size, "side"+strconv.Itoa(v))
		for part := range 2 {
			branch, branchSize := grow(side, sideSize, "branch"+strconv.Itoa(part))
			grow(branch, branchSize, "leaf")
		}
		base, size = grow(base, size, "next"+strconv.Itoa(v))
	}
	return m.end()
}
