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

// kustomize cannot be canceled, and a few kilobytes of input can make it use unbounded memory: a JSON patch can copy
// its own copies, and each replacement can double the previous one. The agent therefore runs kustomize in a child
// process that can be killed and whose memory is limited by the kernel.

// childCommand is the command that runs Child. If it is empty, builds run in this process.
var childCommand []string

// Isolate makes all later builds run in a child process. The command must call Child. Call Isolate at program startup.
func Isolate(command ...string) { childCommand = command }

// buildRequest is the input of the child process: an overlay and the files that it may read.
type buildRequest struct {
	Dir   string
	Files map[string][]byte
}

// maxChildMemoryBytes limits the memory of one build. A build of 500 Pods of 4 KB each uses about a tenth of it.
const maxChildMemoryBytes = 512 << 20

// newChildRunner returns a runFunc that runs kustomize in a child process with the given limits.
func newChildRunner(command []string, l limits) runFunc {
	return func(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
		files, err := readAllFiles(memory)
		if err != nil {
			return nil, err
		}
		var request bytes.Buffer
		if err := gob.NewEncoder(&request).Encode(buildRequest{dir, files}); err != nil {
			return nil, err
		}
		response, err := runChild(&request, command, l)
		if err != nil {
			return nil, err
		}
		return resmap.NewFactory(provider.NewDefaultDepProvider().GetResourceFactory()).NewResMapFromBytes(response)
	}
}

// readAllFiles returns all files that kustomize can read, by path.
func readAllFiles(memory filesys.FileSystem) (map[string][]byte, error) {
	files := map[string][]byte{}
	return files, memory.Walk(memoryRoot, func(name string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			files[name], err = memory.ReadFile(name)
		}
		return err
	})
}

// runChild runs command with request on its stdin and returns its stdout.
func runChild(request io.Reader, command []string, l limits) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), l.timeout, errRenderTimeout)
	defer cancel()
	// The kernel kills the child when the thread that started it exits, so stay on that thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // The command is perch itself.
	// PATH is omitted because the child runs no other programs.
	cmd.Env = []string{"GOTRACEBACK=none"}
	cmd.Dir = "/"
	cmd.Stdin = request
	stdout := &limitedWriter{remaining: l.maxRenderedBytes, onOverflow: cancel}
	stderr := new(tailWriter)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	killWithParent(cmd)
	err := cmd.Run()
	switch {
	case stdout.overflowed:
		return nil, fmt.Errorf("rendered output exceeds %d bytes", l.maxRenderedBytes)
	case ctx.Err() != nil:
		return nil, transientError{fmt.Errorf("kustomize did not finish: %w", context.Cause(ctx))}
	case err == nil:
		return stdout.buf, nil
	}
	text := string(stderr.buf)
	if _, message, found := strings.Cut(text, childErrorMarker); found {
		return nil, errors.New(message)
	}
	if stderr.sawOutOfMemory {
		return nil, fmt.Errorf("rendering needs more than %d MiB of memory: check for values that are copied repeatedly", maxChildMemoryBytes>>20)
	}
	// The process was killed or failed to start, which is a problem with this machine.
	return nil, transientError{fmt.Errorf("kustomize process exited unexpectedly: %w: %s", err, sanitize.Message(text, 500))}
}

// isOutOfMemory reports whether the child's stderr shows that it ran out of memory.
func isOutOfMemory(stderr string) bool {
	return strings.Contains(stderr, "out of memory") ||
		strings.Contains(stderr, "cannot allocate") ||
		// A cgo build failed to allocate a thread stack.
		strings.Contains(stderr, "pthread_create failed") ||
		// The garbage collector used memory that it failed to allocate. A bug in kustomize would panic instead.
		strings.Contains(stderr, "SIGSEGV: segmentation violation\nPC=")
}

// tailWriter keeps the end of its input, because kustomize may print many warnings before the error.
type tailWriter struct {
	buf []byte
	// sawOutOfMemory outlasts its text. A fatal error is followed by the stacks of all goroutines.
	sawOutOfMemory bool
}

func (t *tailWriter) Write(p []byte) (int, error) {
	t.buf = append(t.buf, p...)
	t.sawOutOfMemory = t.sawOutOfMemory || isOutOfMemory(string(t.buf))
	t.buf = t.buf[max(0, len(t.buf)-16<<10):]
	return len(p), nil
}

// limitedWriter buffers its input up to a limit. It must not implement ReadFrom, which io.Copy would call instead of
// Write.
type limitedWriter struct {
	buf       []byte
	remaining int
	// onOverflow is called once when the input exceeds the limit.
	onOverflow func()
	overflowed bool
}

func (b *limitedWriter) Write(p []byte) (int, error) {
	take := p[:min(len(p), b.remaining)]
	b.buf = append(b.buf, take...)
	b.remaining -= len(take)
	if len(take) < len(p) && !b.overflowed {
		b.overflowed = true
		b.onOverflow()
	}
	return len(p), nil
}
