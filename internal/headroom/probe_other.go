//go:build !linux

package headroom

import "errors"

// writeProbe needs O_TMPFILE. The agent runs only on Linux.
func writeProbe(string) error { return errors.ErrUnsupported }
