// Package testutil provides test helpers for logs, processes and goroutines.
package testutil

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// Buffer collects text. It is safe for concurrent use.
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

// AssertNoGoroutineLeak waits until the number of goroutines has dropped to before, and fails the test if it does not.
func AssertNoGoroutineLeak(t testing.TB, before int) {
	t.Helper()
	// The goroutines of network clients take a moment to exit.
	for range 3000 {
		if runtime.NumGoroutine() <= before {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	stacks := make([]byte, 1<<20)
	t.Errorf("the number of goroutines grew from %d to %d:\n%s", before, runtime.NumGoroutine(), stacks[:runtime.Stack(stacks, true)])
}

// StartKubelet starts a shell in dir that can be mistaken for a kubelet: it has the kubelet's name and the given
// arguments, and listens on address. It runs until the test ends or stop is called.
func StartKubelet(t testing.TB, shell, dir, address string, arguments ...string) (listenAddress string, stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // The child process has its own descriptor.
	socket, err := listener.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close() //nolint:errcheck // The child process has its own descriptor.
	kubelet := exec.Command(shell, append([]string{"-c", "read _", "kubelet"}, arguments...)...)
	kubelet.Dir = dir
	kubelet.ExtraFiles = []*os.File{socket}
	stdin, err := kubelet.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := kubelet.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() {
		stdin.Close()  //nolint:errcheck // Closing the input makes the shell exit.
		kubelet.Wait() //nolint:errcheck // The exit status is irrelevant.
	}
	t.Cleanup(stop)
	return listener.Addr().String(), stop
}

// Await polls a condition, and fails the test if it is still false after the timeout.
func Await(t testing.TB, timeout time.Duration, what string, isTrue func() bool) {
	t.Helper()
	for start := time.Now(); !isTrue(); time.Sleep(min(5*time.Millisecond+time.Since(start)/10, 200*time.Millisecond)) {
		if time.Since(start) > timeout {
			t.Fatalf("not within %s: %s", timeout, what)
		}
	}
}

// FindRoot returns the root of the repository. A test runs in the directory of its package, which is below it.
func FindRoot() string {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "perch")); err == nil {
			return dir
		}
	}
	panic("the test does not run inside the repository")
}
