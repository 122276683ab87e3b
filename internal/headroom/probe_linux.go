package headroom

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// writeProbe writes to a file without a name, which no other program sees and no crash leaves behind. It does not sync,
// because a file system reserves the space during the write, and etcd may share the disk.
func writeProbe(dir string) error {
	file, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600) //nolint:gosec // The kubelet or the runtime names it.
	if err != nil {
		return err
	}
	_, err = file.Write(make([]byte, probeBytes))
	return errors.Join(err, file.Close())
}
