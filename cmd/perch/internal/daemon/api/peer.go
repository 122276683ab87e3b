package api

import (
	"fmt"
	"net"
	"os"
	"syscall"
)

// Accept returns the next connection from root or from the agent's own user. It closes connections from other users
// regardless of the socket's file mode.
func (l *listener) Accept() (net.Conn, error) {
	for {
		connection, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		if err = authorizePeer(connection); err == nil {
			return connection, nil
		}
		l.log.WithError(err).Warn("rejected a connection to the agent socket")
		connection.Close() //nolint:errcheck // The connection is rejected either way.
	}
}

// authorizePeer returns an error unless the peer is root or the agent's own user. It reads the peer's credentials with
// SO_PEERCRED; see unix(7).
func authorizePeer(connection *net.UnixConn) error {
	raw, err := connection.SyscallConn()
	if err != nil {
		return err
	}
	var peer *syscall.Ucred
	var sockoptErr error
	if err := raw.Control(func(fd uintptr) {
		peer, sockoptErr = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if sockoptErr != nil {
		return fmt.Errorf("get peer credentials: %w", sockoptErr)
	}
	if peer.Uid != 0 && int(peer.Uid) != os.Geteuid() {
		return fmt.Errorf("user %d (process %d) is not root", peer.Uid, peer.Pid)
	}
	return nil
}

func isOwnedByRootOrAgent(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
}
