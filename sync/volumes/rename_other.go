//go:build !linux

package volumes

import "os"

// renameNoReplace renames a direct child of root. It behaves like the Linux version on a file system that does not
// support RENAME_NOREPLACE.
func renameNoReplace(root *os.Root, oldName, newName string) error {
	return root.Rename(oldName, newName)
}
