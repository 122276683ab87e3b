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

const maxSocketPath = 107 // bytes in the path of a unix socket: sun_path, without its end; see unix(7)

// makeSocket creates a socket that only this user can open. It is created in a private folder, and moved to its path once
// its mode is right. Setting the mode afterwards, or a umask, which is process-wide, would leave a moment in which others
// could connect.
func makeSocket(path string, log logrus.FieldLogger) (*listener, error) {
	if err := preparePath(path); err != nil {
		return nil, err
	}
	private, err := os.MkdirTemp(filepath.Dir(path), ".p") // 0700; the name is short since a socket's path must be
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(private) //nolint:errcheck // at worst an empty folder stays in /run until the machine starts again
	born := filepath.Join(private, "s")
	if len(born) > maxSocketPath {
		return nil, fmt.Errorf("%s is too long for a socket's path: at most %d bytes", path, maxSocketPath-len(born)+len(path))
	}
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: born, Net: "unix"})
	if err != nil {
		return nil, err
	}
	socket.SetUnlinkOnClose(false) // its name changes below
	file, err := publish(born, path)
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return &listener{socket, path, file, log}, nil
}

// listener is the agent's socket.
type listener struct {
	*net.UnixListener
	path string
	file os.FileInfo // of the path, to remove no other agent's socket
	log  logrus.FieldLogger
}

// Close removes the path before it closes the socket: whoever finds the path can connect.
func (l *listener) Close() error {
	if info, err := os.Lstat(l.path); err == nil && os.SameFile(info, l.file) { // it is still the one that was made
		os.Remove(l.path) //nolint:errcheck // the next start replaces it
	}
	return l.UnixListener.Close()
}

func publish(born, path string) (os.FileInfo, error) {
	if err := os.Chmod(born, 0o600); err != nil {
		return nil, err
	}
	if err := os.Rename(born, path); err != nil {
		return nil, err
	}
	return os.Lstat(path)
}

// preparePath creates the folder if it is missing. It refuses anything at the path but the socket of a dead agent.
func preparePath(path string) error {
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%q must be an absolute path", path)
	}
	if err := checkOwner(filepath.Dir(path)); err != nil {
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
		return fmt.Errorf("%s is there and no socket: remove it, or set another socket", path)
	}
	if connection, err := net.DialTimeout("unix", path, time.Second); err == nil {
		connection.Close() //nolint:errcheck // that it can be opened is all
		return fmt.Errorf("another agent answers at %s: stop it, or set another socket", path)
	}
	return nil
}

// checkOwner refuses a folder in which others could replace the socket.
func checkOwner(dir string) error {
	if _, err := os.Lstat(dir); errors.Is(err, os.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := os.Chmod(dir, 0o755); err != nil { //nolint:gosec // what is in it is closed; the umask is not asked
			return err
		}
	}
	info, err := os.Lstat(dir)
	switch {
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is no folder", dir)
	case info.Mode().Perm()&0o022 != 0 || !ownedByRootOrAgent(info):
		return fmt.Errorf("others can write to %s (mode %04o): it must be root's alone: chown root %s && chmod 755 %s", dir, info.Mode().Perm(), dir, dir)
	}
	return nil
}
