//go:build !race

// The race detector needs several times the memory that is bounded here.

package pack

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// childEnv names a file with what a child process of the test is to do.
const childEnv = "PERCH_PACK_TEST_CHILD"

// job is a pack to receive, and result how that went and what it took.
type job struct {
	Pack   string
	Bounds Limits
}

type result struct {
	Limit *limit.Error
	Error string
	Peak  int // KiB, of the process
}

func TestMain(m *testing.M) {
	if path := os.Getenv(childEnv); path != "" {
		child(path)
		return
	}
	os.Exit(m.Run())
}

func child(path string) {
	var j job
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &j)
	}
	var res result
	if err == nil {
		err = j.run()
	}
	if err != nil {
		res.Error = err.Error()
		errors.As(err, &res.Limit)
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		res.Error = err.Error()
	}
	for line := range strings.Lines(string(status)) {
		fmt.Sscanf(line, "VmHWM: %d kB", &res.Peak)
	}
	json.NewEncoder(os.Stdout).Encode(res)
}

func (j job) run() error {
	from, err := os.Open(j.Pack)
	if err != nil {
		return err
	}
	f, err := os.Create(j.Pack + ".received")
	if err != nil {
		return err
	}
	p, err := Receive(context.Background(), f, from, j.Bounds)
	if err != nil {
		return err
	}
	idx, err := os.Create(j.Pack + ".idx")
	if err != nil {
		return err
	}
	return p.WriteIndex(idx)
}

// inChild receives a pack in a process of its own, since the peak of one's memory is forever.
func inChild(t *testing.T, content []byte, b Limits) result {
	t.Helper()
	if _, err := os.Stat("/proc/self/status"); err != nil {
		t.Skip("the peak of memory is read from /proc")
	}
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	j, err := json.Marshal(job{write("it.pack", content), b})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+write("job", j), "GOGC=", "GOMEMLIMIT=")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var res result
	if err := json.Unmarshal(out, &res); err != nil || res.Peak == 0 {
		t.Fatalf("%v: %q", err, out)
	}
	t.Logf("a pack of %d bytes took %d KiB at most: %s", len(content), res.Peak, res.Error)
	return res
}

func TestABombTakesLittleMemory(t *testing.T) {
	three, fourteen := someBounds, someBounds // files of 30 MB
	three.MaxInflatedBytes, fourteen.MaxInflatedBytes = 100*mib, 430*mib
	for _, c := range []struct {
		name  string
		made  []byte
		b     Limits
		limit string // "" for a pack that is within the bounds
		most  int    // MiB
	}{
		{"four files of 30 MB", zeros(4), someBounds, "", 32},
		{"more files of 30 MB than may be unfolded", zeros(200), three, "inflated bytes", 32},
		{"100,000 files", manyFiles(100_000), someBounds, "", 22},
		{"a file that doubles up to 32 MB", doubling(15), someBounds, "", 96},
		{"a file that doubles up to 64 MB", doubling(16), someBounds, "bytes in one object", 32},
		{"four deltas that make 30 MB each", wide(4), someBounds, "", 32},
		{"thousands of deltas that make 30 MB each", wide(5000), someBounds, "inflated bytes", 32},
		{"bases of 30 MB that are needed again and again", bushy(4), fourteen, "inflated bytes", 160},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			res := inChild(t, c.made, c.b)
			if c.limit == "" && res.Error != "" || c.limit != "" && (res.Limit == nil || res.Limit.What != c.limit) {
				t.Errorf("%s, want too many %q", res.Error, c.limit)
			}
			if res.Peak > c.most<<10 {
				t.Errorf("it took %d MiB at most, want %d", res.Peak>>10, c.most)
			}
		})
	}
}

func TestALieAboutASizeTakesLittleMemory(t *testing.T) {
	m := newPack()
	m.raw(blob, 100, deflate(make([]byte, 30*mib)))
	if res := inChild(t, m.end(), someBounds); !strings.Contains(res.Error, "inflated data exceeds") || res.Peak > 32<<10 {
		t.Errorf("%s, and %d KiB", res.Error, res.Peak)
	}
	m = newPack()
	m.raw(blob, 30*mib, deflate(nil))
	m.ofs(12, delta(30*mib, 30*mib, bytes.Repeat(copyOp(0, 1), 10)))
	if res := inChild(t, m.end(), someBounds); !strings.Contains(res.Error, "inflated data is shorter") || res.Peak > 32<<10 {
		t.Errorf("%s, and %d KiB", res.Error, res.Peak)
	}
	// The size of a result is believed only once the delta was seen to make that much.
	m = newPack()
	for range 8 {
		m.ofs(m.add(blob, []byte("a base")), delta(6, 30*mib, copyOp(0, 6)))
	}
	if res := inChild(t, m.end(), someBounds); !strings.Contains(res.Error, "delta result is shorter") || res.Peak > 32<<10 {
		t.Errorf("%s, and %d KiB", res.Error, res.Peak)
	}
}

// zeros has files of 30 MB that take 30 KB in the pack.
func zeros(files int) []byte {
	m := newPack()
	content := make([]byte, 30*mib)
	folded := deflate(content)
	for i := range files {
		if i == 0 || i > 4 { // those are not come to
			m.raw(blob, 30*mib, folded)
			continue
		}
		content[i] = byte(i)
		m.add(blob, content)
	}
	return m.end()
}

func manyFiles(n int) []byte {
	m := newPack()
	for i := range n {
		m.add(blob, fmt.Append(nil, i))
	}
	return m.end()
}

// doubling has a file of 1,024 bytes, and deltas on each other that each copy it twice.
func doubling(times int) []byte {
	m := newPack()
	at, size := m.add(blob, bytes.Repeat([]byte("x"), 1024)), 1024
	for range times {
		var ops [][]byte
		for range 2 {
			for from := 0; from < size; from += 8 * mib {
				ops = append(ops, copyOp(from, min(8*mib, size-from)))
			}
		}
		at, size = m.ofs(at, delta(size, 2*size, ops...)), 2*size
	}
	return m.end()
}

// wide has many deltas on one small file, each of which makes another 30 MB of it.
func wide(deltas int) []byte {
	m := newPack()
	base := m.add(blob, bytes.Repeat([]byte("x"), mib))
	ops := bytes.Repeat(copyOp(0, mib), 29)
	for i := range deltas {
		m.ofs(base, delta(mib, 29*mib+8, ops, insertOp(fmt.Sprintf("%08d", i))))
	}
	return m.end()
}

// bushy has versions of a file of 30 MB on each other, and on each of them a delta that others are built on.
func bushy(versions int) []byte {
	m := newPack()
	at, size := m.add(blob, make([]byte, 30*mib)), 30*mib
	for range versions {
		side := m.ofs(at, appended(size, "side"))
		m.ofs(side, appended(size+4, "leaf"))
		at, size = m.ofs(at, appended(size, "next one")), size+8
	}
	return m.end()
}
