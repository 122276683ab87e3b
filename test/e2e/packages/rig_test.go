//go:build package

package packages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// rig is a guest, a real Git server in its network, and the packages.
type rig struct {
	*testing.T
	g       *node.Guest
	release node.DebianRelease
	git     *gitServer
	tl      *node.Timeline
	built   built
	commit  string // that the node is to run
}

func newRig(t *testing.T, extraPackages ...string) *rig {
	t.Helper()
	return newRigWithRelease(t, node.Debian12, extraPackages...)
}

func newRigWithRelease(t *testing.T, release node.DebianRelease, extraPackages ...string) *rig {
	t.Helper()
	r := &rig{T: t, release: release, tl: node.NewTimeline(t.Context(), func(format string, args ...any) { fmt.Printf(format+"\n", args...) })}
	t.Cleanup(r.tl.Close)
	var building sync.WaitGroup
	var err error
	building.Go(func() { r.built, err = build() })
	t.Cleanup(building.Wait)
	r.g = node.StartGuest(t, release, extraPackages...)
	r.tl.Add("test    a Debian is booted, and a kubelet runs in it")
	if building.Wait(); err != nil {
		t.Fatal(err)
	}
	r.tl.Add("test    the packages are built")
	r.git = startGit(t, r.g)
	r.tl.FollowPods(r.g.Node)
	return r
}

// scene is a part of the story. What follows builds on it.
func (r *rig) scene(name string, play func(*rig)) {
	r.Helper()
	if !r.Run(name, func(t *testing.T) {
		inner := *r
		inner.T, inner.git.T = t, t
		begin := r.tl.Elapsed()
		inner.tl.Add("test    === %s", name)
		play(&inner)
		inner.tl.Add("test    === that took %.1f s", (r.tl.Elapsed() - begin).Seconds())
		r.commit = inner.commit
	}) {
		r.FailNow()
	}
}

// do runs a command in the guest, which must not fail.
func (r *rig) do(words ...string) string {
	r.Helper()
	out, err := r.try(words...)
	if err != nil {
		r.Fatal(err)
	}
	return out
}

// try runs a command in the guest, which may fail but not hang.
func (r *rig) try(words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return r.g.Run(ctx, words...)
}

// property is what systemd says about a unit.
func (r *rig) property(unit, name string) string {
	r.Helper()
	return r.do("systemctl", "show", "--value", "-p", name, unit)
}

// write puts a file into the guest.
func (r *rig) write(path, text string, mode fs.FileMode) {
	r.Helper()
	if err := os.MkdirAll(filepath.Dir(r.g.At(path)), 0o755); err != nil {
		r.Fatal(err)
	}
	if err := os.WriteFile(r.g.At(path), []byte(text), mode); err != nil {
		r.Fatal(err)
	}
}

// read is a file of the guest; "" if it is not there.
func (r *rig) read(path string) string {
	r.Helper()
	data, err := os.ReadFile(r.g.At(path))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.Fatal(err)
	}
	return string(data)
}

func (r *rig) exists(path string) bool {
	_, err := os.Lstat(r.g.At(path))
	return err == nil
}

// until waits for something to become true, and says what it waits for.
func (r *rig) until(limit time.Duration, what string, is func() bool) {
	r.Helper()
	for deadline := time.Now().Add(limit); !is(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			status, _ := r.try("perch", "status")
			r.Fatalf("not within %s: %s; status:\n%s", limit, what, status)
		}
	}
	r.tl.Add("test    seen: %s", what)
}

// journal is what the agent's unit has said since a mark.
func (r *rig) journal(since string) string {
	r.Helper()
	return r.do("journalctl", "-u", "perch", "-o", "cat", "--no-pager", "--after-cursor="+since)
}

// mark is the end of the journal.
func (r *rig) mark() string {
	r.Helper()
	_, cursor, found := strings.Cut(r.do("journalctl", "-n", "1", "--show-cursor", "--no-pager"), "-- cursor: ")
	if !found {
		r.Fatal("the journal has no cursor")
	}
	return cursor
}

// followAgent tells what the agent's unit says, until the guest shuts down.
func (r *rig) followAgent() {
	r.Helper()
	tl := r.tl
	tell := func(line []byte) {
		if text := readable(line); text != "" {
			tl.Add("%s", text)
		}
	}
	if err := r.g.Follow(tell, "journalctl", "-f", "-b", "-n", "all", "-u", "perch", "-o", "cat"); err != nil {
		r.Fatal(err)
	}
}

// bySystemd are the lines that are neither the agent's log nor the stacks of one that hung.
var bySystemd = regexp.MustCompile(`^(perch\.service: |(Start|Stopp|Reload)(ing|ed) |Condition |perch: )`)

// readable is a line of the journal, with what matters of the agent's fields; "" is not to be told.
func readable(line []byte) string {
	var entry map[string]any
	if json.Unmarshal(line, &entry) != nil {
		if !bySystemd.Match(line) {
			return ""
		}
		return "systemd " + string(line)
	}
	text := fmt.Sprint("agent   ", entry["msg"])
	for _, key := range []string{"pod", "commit", "outcome", "condemned", "error"} {
		if value, found := entry[key]; found {
			text += fmt.Sprintf(" %s=%v", key, value)
		}
	}
	return text
}
