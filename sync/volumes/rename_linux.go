package volumes

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// renameNoReplace renames a direct child of root. It fails if the new name already exists.
func renameNoReplace(root *os.Root, oldName, newName string) error {
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()   //nolint:errcheck // It is open only for reading.
	fd := int(dir.Fd()) //nolint:gosec // A file descriptor fits into an int.
	err = unix.Renameat2(fd, oldName, fd, newName, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) { // The file system does not support the flag.
		return root.Rename(oldName, newName)
	}
	return err
}
