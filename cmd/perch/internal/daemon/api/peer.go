package api

import (
	"fmt"
	"net"
	"os"
	"syscall"
)

// Accept returns the next connection of root or of the agent's own user, and closes those of others, whatever the socket's mode is.
func (l *listener) Accept() (net.Conn, error) {
	for {
		connection, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		if err = admit(connection); err == nil {
			return connection, nil
		}
		l.log.WithError(err).Warn("a connection to the agent's socket was refused")
		connection.Close() //nolint:errcheck // it is a stranger's
	}
}

// admit asks the kernel which user opened the connection: SO_PEERCRED, see unix(7).
func admit(connection *net.UnixConn) error {
	raw, err := connection.SyscallConn()
	if err != nil {
		return err
	}
	var peer *syscall.Ucred
	var asked error
	if err := raw.Control(func(fd uintptr) {
		peer, asked = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if asked != nil {
		return fmt.Errorf("ask the kernel who connects: %w", asked)
	}
	if peer.Uid != 0 && int(peer.Uid) != os.Geteuid() {
		return fmt.Errorf("user %d (process %d) is not root", peer.Uid, peer.Pid)
	}
	return nil
}

func ownedByRootOrAgent(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
}
