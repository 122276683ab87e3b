package api

import (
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

func isOwnedByRootOrAgent(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
}
