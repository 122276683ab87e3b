package gitrig

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// Fetcher is a running program that links gitsrc alone (testdata/fetcher).
type Fetcher struct {
	PID int

	t   testing.TB
	in  io.Writer
	out *bufio.Scanner
	log *bytes.Buffer
}

// Answer is what it says about itself.
type Answer struct {
	Commit     string // of the last fetch; empty after none
	Heap       uint64 // bytes alive after a collection; measured when asked for no fetch
	Goroutines int
}

// BuildFetcher builds the program into a folder and returns its path. It needs what the product's module needs and this
// one does not, so it is built inside that one, where it has no place of its own.
func BuildFetcher(t testing.TB, folder string) string {
	t.Helper()
	product := testutil.FindRoot()
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{
		filepath.Join(product, "internal/rigfetcher/main.go"): filepath.Join(product, "test/framework/gitrig/testdata/fetcher/main.go"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	file, program := filepath.Join(folder, "overlay.json"), filepath.Join(folder, "fetcher")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	testutil.In(t, product, "CGO_ENABLED=0").Run("go", "build", "-trimpath", "-ldflags", "-s -w", "-overlay", file, "-o", program, "./internal/rigfetcher").Want(0)
	return program
}

// StartFetcher starts the program. The cache is a folder that it may make.
func StartFetcher(t testing.TB, program, url, cache string, environment []string) *Fetcher {
	t.Helper()
	f := &Fetcher{t: t, log: &bytes.Buffer{}}
	c := exec.Command(program, url, cache)
	c.Env = append(os.Environ(), environment...)
	c.Stderr = f.log
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // also when a timeout ends the test
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	f.PID, f.in, f.out = c.Process.Pid, in, bufio.NewScanner(out)
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	return f
}

// Fetch makes it fetch so many times, and wants the last one to give this commit.
func (f *Fetcher) Fetch(times int, commit string) {
	f.t.Helper()
	if got := f.ask(times).Commit; got != commit {
		f.t.Fatalf("after %d fetches the fetcher is at %q, want %s", times, got, commit)
	}
}

// Collect makes it collect its garbage and say what is left.
func (f *Fetcher) Collect() Answer {
	f.t.Helper()
	return f.ask(0)
}

func (f *Fetcher) ask(times int) (a Answer) {
	f.t.Helper()
	if _, err := fmt.Fprintln(f.in, times); err != nil {
		f.t.Fatalf("ask the fetcher: %v", err)
	}
	if !f.out.Scan() {
		f.t.Fatalf("the fetcher ended: %s", f.log)
	}
	if err := json.Unmarshal(f.out.Bytes(), &a); err != nil {
		f.t.Fatalf("the fetcher said %q: %v", f.out.Text(), err)
	}
	return a
}
