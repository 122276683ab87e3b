package rollout_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/sync/rollout"
)

// createBusySocket creates a socket whose listener accepts no connection, and fills its backlog.
func createBusySocket(t *testing.T, path string) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	requireNoError(t, err)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	requireNoError(t, syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}), syscall.Listen(fd, 0))
	for {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
		if errors.Is(err, syscall.EAGAIN) {
			return
		}
		requireNoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
	}
}

func TestLocalHost_IsSocketAbandoned(t *testing.T) {
	for name, test := range map[string]struct {
		create func(t *testing.T, path string)
		want   bool
	}{
		"no listener":    {func(t *testing.T, path string) { requireNoError(t, createAbandonedSocket(path)) }, true},
		"a listener":     {func(t *testing.T, path string) { requireNoError(t, createSocket(t, path)) }, false},
		"a full backlog": {createBusySocket, false},
		"no permission": {func(t *testing.T, path string) {
			requireNoError(t, createAbandonedSocket(path), os.Chmod(path, 0o400))
			dropCapabilities(t)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "socket")
			test.create(t, path)
			if got := (rollout.LocalHost{}).IsSocketAbandoned(path); got != test.want {
				t.Errorf("IsSocketAbandoned() = %t, want %t", got, test.want)
			}
		})
	}
}
