//go:build !linux

package api

import (
	"errors"
	"net"
)

// authorizePeer rejects every peer, because perch reads a peer's credentials only on Linux.
func authorizePeer(*net.UnixConn) error {
	return errors.New("the agent requires Linux")
}
