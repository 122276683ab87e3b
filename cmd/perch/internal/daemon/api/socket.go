package api

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"
)

// maxSocketPathBytes is the size of sun_path without the terminating NUL; see unix(7).
const maxSocketPathBytes = 107

// createSocket creates a socket that only the current user can open. It binds the socket in a private directory, sets
// its mode and then moves it to path. Setting the mode in place would leave a window in which other users could
// connect, and the umask is not an option because it is process-wide.
func createSocket(path string, log logrus.FieldLogger) (*listener, error) {
	if err := preparePath(path); err != nil {
		return nil, err
	}
	// MkdirTemp uses mode 0700. The name is short because the length of a socket path is limited.
	tempDir, err := os.MkdirTemp(filepath.Dir(path), ".p")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(tempDir) //nolint:errcheck // At worst, an empty directory stays in /run until reboot.
	tempPath := filepath.Join(tempDir, "s")
	if len(tempPath) > maxSocketPathBytes {
		return nil, fmt.Errorf("socket path %s exceeds %d bytes", path, maxSocketPathBytes-len(tempPath)+len(path))
	}
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: tempPath, Net: "unix"})
	if err != nil {
		return nil, err
	}
	socket.SetUnlinkOnClose(false) // The socket is renamed below.
	fileInfo, err := publishSocket(tempPath, path)
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return &listener{socket, path, fileInfo, log}, nil
}

// listener is the agent's socket.
type listener struct {
	*net.UnixListener
	path string
	// fileInfo identifies the socket file, so that Close does not remove another agent's socket.
	fileInfo os.FileInfo
	log      logrus.FieldLogger
}

// Close unlinks the socket before closing it, so that the path never refers to a closed socket.
func (l *listener) Close() error {
	if info, err := os.Lstat(l.path); err == nil && os.SameFile(info, l.fileInfo) {
		os.Remove(l.path) //nolint:errcheck // The next start replaces a stale socket.
	}
	return l.UnixListener.Close()
}

func publishSocket(tempPath, path string) (os.FileInfo, error) {
	if err := os.Chmod(tempPath, 0o600); err != nil {
		return nil, err
	}
	if err := os.Rename(tempPath, path); err != nil {
		return nil, err
	}
	return os.Lstat(path)
}

// preparePath creates the parent directory if needed. It fails if path exists and is not a stale socket.
func preparePath(path string) error {
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%q must be an absolute path", path)
	}
	if err := ensureSecureDir(filepath.Dir(path)); err != nil {
		return err
	}
	info, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode().Type() != os.ModeSocket {
		return fmt.Errorf("%s exists and is not a socket: remove it or configure a different socket path", path)
	}
	if connection, err := net.DialTimeout("unix", path, time.Second); err == nil {
		connection.Close() //nolint:errcheck // The connection is only a probe.
		return fmt.Errorf("another agent is listening at %s: stop it or configure a different socket path", path)
	}
	return nil
}

// ensureSecureDir creates dir if needed and verifies that other users cannot replace a socket in it.
func ensureSecureDir(dir string) error {
	if _, err := os.Lstat(dir); errors.Is(err, os.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // The socket itself is 0600.
			return err
		}
		if err := os.Chmod(dir, 0o755); err != nil { //nolint:gosec // This overrides the umask; the socket itself is 0600.
			return err
		}
	}
	info, err := os.Lstat(dir)
	switch {
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	case info.Mode().Perm()&0o022 != 0 || !isOwnedByRootOrAgent(info):
		return fmt.Errorf("%s is writable by other users (mode %04o); run: chown root %s && chmod 755 %s", dir, info.Mode().Perm(), dir, dir)
	}
	return nil
}
