// Package testutil has what the tests of several packages need: a log, processes and goroutines.
package testutil

import (
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// Buffer collects text. Safe for concurrent use.
type Buffer struct {
	mutex sync.Mutex
	text  strings.Builder
}

func (b *Buffer) Write(p []byte) (int, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.text.Write(p)
}

func (b *Buffer) String() string {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.text.String()
}

// NoGoroutinesLeak waits until no more run than before.
func NoGoroutinesLeak(t testing.TB, before int) {
	t.Helper()
	for range 3000 { // those of clients take a moment
		if runtime.NumGoroutine() <= before {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	stacks := make([]byte, 1<<20)
	t.Errorf("%d goroutines became %d:\n%s", before, runtime.NumGoroutine(), stacks[:runtime.Stack(stacks, true)])
}

// StartKubelet starts a shell in a folder that looks like a kubelet: it has its name and arguments, and listens at address. It runs
// until the test or the returned func ends it.
func StartKubelet(t testing.TB, shell, folder, address string, arguments ...string) (at string, end func()) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the process has it
	socket, err := listener.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close() //nolint:errcheck // likewise
	kubelet := exec.Command(shell, append([]string{"-c", "read _", "kubelet"}, arguments...)...)
	kubelet.Dir, kubelet.ExtraFiles = folder, []*os.File{socket}
	stdin, err := kubelet.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := kubelet.Start(); err != nil {
		t.Fatal(err)
	}
	end = func() {
		stdin.Close()  //nolint:errcheck // it ends by that
		kubelet.Wait() //nolint:errcheck // by itself
	}
	t.Cleanup(end)
	return listener.Addr().String(), end
}
