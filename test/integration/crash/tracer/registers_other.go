//go:build linux && !amd64

package tracer

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Supported reports whether calls can be killed and failed on this machine.
const Supported = false

var errMachine = errors.New("the tracer changes registers, and knows only those of amd64")

func refuse(int, unix.Errno) error { return errMachine }

var older map[int]decoder
