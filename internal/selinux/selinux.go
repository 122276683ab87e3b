// Package selinux labels files for containers.
//
// A confined container can use only files of the type container_file_t. A new file inherits the type of its directory, and a plain
// restorecon keeps this type, because it is customizable (container_selinux(8), customizable_types(5)).
package selinux

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// ContainerType is the only type that perch sets.
	ContainerType = "container_file_t"
	// Attribute is the extended attribute that holds the label of a file.
	Attribute = "security.selinux"

	containerLabel = "system_u:object_r:" + ContainerType + ":s0"
	readOnlyType   = "container_ro_file_t"
)

// IsEnabled reports whether the kernel has loaded a policy, even a permissive one. That cannot change without a boot.
var IsEnabled = sync.OnceValue(func() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return err == nil
})

// ReadType returns the type of a file. It returns "" if the file has no label or cannot be read.
func ReadType(path string) string {
	const typeField, maxLabelBytes = 2, 4096
	label := make([]byte, maxLabelBytes)
	size, err := unix.Getxattr(path, Attribute, label)
	if err != nil {
		return ""
	}
	fields := strings.Split(strings.TrimSuffix(string(label[:size]), "\x00"), ":")
	if len(fields) <= typeField {
		return ""
	}
	return fields[typeField]
}

// IsReadableByContainers reports whether a file has a type that lets any container read it.
func IsReadableByContainers(path string) bool {
	return slices.Contains([]string{ContainerType, readOnlyType}, ReadType(path))
}

// Label gives an open file or directory the type for containers.
func Label(file *os.File) error {
	if err := unix.Fsetxattr(int(file.Fd()), Attribute, []byte(containerLabel+"\x00"), 0); err != nil {
		return &fs.PathError{Op: "set the SELinux label of", Path: file.Name(), Err: err}
	}
	return nil
}

// LabelTree labels a directory and the files and directories below it. The directory comes last, so that its label shows that the
// work is complete.
func LabelTree(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // It is only a directory.
	label := func(name string) error {
		file, err := root.Open(name)
		if err != nil {
			return err
		}
		return errors.Join(Label(file), file.Close())
	}
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." || (!entry.IsDir() && !entry.Type().IsRegular()) {
			return err
		}
		return label(name)
	})
	if err != nil {
		return err
	}
	return label(".")
}
