package api

import (
	"fmt"
	"net"
	"os"
	"syscall"
)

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
