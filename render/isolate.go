package render

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"runtime"
	"strings"

	"sigs.k8s.io/kustomize/api/provider"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// kustomize cannot be stopped, and a few kilobytes can make it use any amount of memory: a JSON patch may copy its own copies, and each
// replacement may double the one before. So the agent runs it in a process of its own, which can be killed, and whose memory the kernel
// limits.

// isolated is the command that runs Child; empty as long as builds run in this process.
var isolated []string

// Isolate makes all later builds run in a command, which has to call Child. Call it when a program starts.
func Isolate(command ...string) { isolated = command }

// job is what the child builds: an overlay, and the files that it may read.
type job struct {
	Dir   string
	Files map[string][]byte
}

// childMemory bounds what a build holds, in bytes. A build of 500 Pods of 4 KB takes about a tenth.
const childMemory = 512 << 20

// inChild returns a func that runs kustomize in a process of its own, within limits.
func inChild(command []string, l limits) runFunc {
	return func(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
		files, err := contents(memory)
		if err != nil {
			return nil, err
		}
		var question bytes.Buffer
		if err := gob.NewEncoder(&question).Encode(job{dir, files}); err != nil {
			return nil, err
		}
		answer, err := ask(&question, command, l)
		if err != nil {
			return nil, err
		}
		return resmap.NewFactory(provider.NewDefaultDepProvider().GetResourceFactory()).NewResMapFromBytes(answer)
	}
}

// contents are all files that kustomize can read.
func contents(memory filesys.FileSystem) (map[string][]byte, error) {
	files := map[string][]byte{}
	return files, memory.Walk(mount, func(name string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			files[name], err = memory.ReadFile(name)
		}
		return err
	})
}

func ask(question io.Reader, command []string, l limits) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), l.time, errTooLong)
	defer cancel()
	// The child ends with the thread that has started it, should this process be killed.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	c := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // it is this program
	c.Env = []string{"GOTRACEBACK=none"}                      // and no PATH: there is nothing for it to run
	c.Dir = "/"
	c.Stdin = question
	out, said := &bounded{room: l.rendered, full: cancel}, new(tail)
	c.Stdout, c.Stderr = out, said
	bind(c)
	err := c.Run()
	switch {
	case out.over:
		return nil, fmt.Errorf("renders more than %d bytes", l.rendered)
	case ctx.Err() != nil:
		return nil, timeout{fmt.Errorf("kustomize did not end: %w", context.Cause(ctx))}
	case err == nil:
		return out.kept, nil
	}
	text := string(said.kept)
	if _, ours, is := strings.Cut(text, childSays); is {
		return nil, errors.New(ours)
	}
	noRoom := func(says string) bool { return strings.Contains(text, says) }
	// For a thread's stack, in a build with cgo; and in Go's runtime itself, whose collector may use memory that it did not get. (A mistake in kustomize is a panic.)
	if noRoom("out of memory") || noRoom("cannot allocate") || noRoom("pthread_create failed") || noRoom("SIGSEGV: segmentation violation\nPC=") {
		return nil, fmt.Errorf("needs more than %d MiB of memory to be rendered: is something copied over and over?", childMemory>>20)
	}
	return nil, timeout{fmt.Errorf("kustomize's process ended by itself: %w: %s", err, sanitize.Message(text, 500))} // killed or never started, by this machine
}

// tail keeps the end of what is written: kustomize may warn at length before the error comes.
type tail struct{ kept []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.kept = append(t.kept, p...)
	t.kept = t.kept[max(0, len(t.kept)-16<<10):]
	return len(p), nil
}

// bounded keeps what is written, up to a bound. It has no other method: io.Copy would use it in place of Write.
type bounded struct {
	kept []byte
	room int
	full func() // called when there is more
	over bool
}

func (b *bounded) Write(p []byte) (int, error) {
	take := p[:min(len(p), b.room)]
	b.kept, b.room = append(b.kept, take...), b.room-len(take)
	if len(take) < len(p) && !b.over {
		b.over = true
		b.full()
	}
	return len(p), nil
}
