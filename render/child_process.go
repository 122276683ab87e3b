package render

import (
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// childProcess is the parent's handle of a process that runs Child.
type childProcess struct {
	cmd      *exec.Cmd
	limits   limits
	kill     context.CancelFunc
	stdin    io.WriteCloser
	requests *gob.Encoder
	stdout   io.Reader
	// stderr may be read only after the process has exited.
	stderr    tailWriter
	hasExited bool
}

// startChild starts a process. Unless a build ends the process, the caller must call wait.
func startChild(command []string, l limits) (*childProcess, error) {
	ctx, kill := context.WithCancel(context.Background())
	p := &childProcess{limits: l, kill: kill}
	p.cmd = exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // The command is perch itself.
	// PATH is omitted because the child runs no other programs.
	p.cmd.Env = []string{"GOTRACEBACK=none"}
	p.cmd.Dir = "/"
	p.cmd.Stderr = &p.stderr
	killWithParent(p.cmd)
	started := make(chan error)
	go func() {
		// The kernel kills the child when the thread that started it exits, so keep that thread for the child's lifetime.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- p.start()
		<-ctx.Done()
	}()
	if err := <-started; err != nil {
		kill()
		return nil, p.explainExit(err)
	}
	return p, nil
}

func (p *childProcess) start() (err error) {
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return err
	}
	if p.stdout, err = p.cmd.StdoutPipe(); err != nil {
		return errors.Join(err, p.stdin.Close())
	}
	p.requests = gob.NewEncoder(p.stdin)
	return p.cmd.Start()
}

// build runs one build within the limits, and returns the encoded objects. It ends a process that cannot be reused.
func (p *childProcess) build(request buildRequest) ([]byte, error) {
	timeout := time.AfterFunc(p.limits.timeout, p.kill)
	header, result, err := p.exchange(request)
	if err != nil || header.IsLast {
		if exitErr := p.wait(); exitErr != nil && err != nil {
			err = exitErr
		}
	}
	hasTimedOut := !timeout.Stop()
	if hasTimedOut && !p.hasExited {
		p.wait() //nolint:errcheck // The timeout has killed the process.
	}
	switch {
	case int64(header.Size) > int64(p.limits.maxRenderedBytes):
		return nil, fmt.Errorf("rendered output exceeds %d bytes", p.limits.maxRenderedBytes)
	case hasTimedOut:
		return nil, transientError{fmt.Errorf("kustomize did not finish: %w", errRenderTimeout)}
	case err != nil:
		return nil, p.explainExit(err)
	case header.IsError:
		return nil, errors.New(string(result))
	}
	return result, nil
}

// exchange sends a request and reads the response. It kills the process instead of reading a result above the limit.
func (p *childProcess) exchange(request buildRequest) (header responseHeader, result []byte, err error) {
	if err := p.requests.Encode(request); err != nil {
		return header, nil, err
	}
	if err := binary.Read(p.stdout, binary.BigEndian, &header); err != nil {
		return header, nil, err
	}
	if int64(header.Size) > int64(p.limits.maxRenderedBytes) {
		p.kill()
		return header, nil, io.ErrShortBuffer
	}
	result = make([]byte, header.Size)
	_, err = io.ReadFull(p.stdout, result)
	return header, result, err
}

// wait closes the input of the process, and waits for its exit. It kills a process that does not exit in time.
func (p *childProcess) wait() error {
	defer p.kill()
	defer time.AfterFunc(p.limits.timeout, p.kill).Stop()
	p.hasExited = true
	return errors.Join(p.stdin.Close(), p.cmd.Wait())
}

// explainExit returns the error for a process that has ended without a response.
func (p *childProcess) explainExit(err error) error {
	if p.stderr.sawOutOfMemory {
		return fmt.Errorf("rendering needs more than %d MiB of memory: check for values that are copied repeatedly", maxChildMemoryBytes>>20)
	}
	// The process was killed or failed to start, which is a problem with this machine.
	return transientError{fmt.Errorf("kustomize process exited unexpectedly: %w: %s", err, sanitize.Message(string(p.stderr.buf), 500))}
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
