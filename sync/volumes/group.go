package volumes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/render/configmap"
)

// The kubelet gives the files of a ConfigMap to the Pod's fsGroup (pkg/volume/volume_linux.go). Whoever owns a file may as well allow a group to
// read it, by an access control list (acl(5)), and needs no privilege for that: the agent has none to give files away.
const aclName = "system.posix_acl_access"

// acl is the list of a file, as the kernel takes it and gives it back (linux/posix_acl_xattr.h); nil if its mode says all.
func acl(file configmap.File, group *int64) []byte {
	if group == nil {
		return nil
	}
	const version, owner, ownGroup, namedGroup, mask, others, none = 2, 0x01, 0x04, 0x08, 0x10, 0x20, 0xffffffff
	list := binary.LittleEndian.AppendUint32(nil, version)
	add := func(tag uint16, bits uint32, id uint32) {
		list = binary.LittleEndian.AppendUint16(list, tag)
		list = binary.LittleEndian.AppendUint16(list, uint16(bits&7)) //nolint:gosec // three bits
		list = binary.LittleEndian.AppendUint32(list, id)
	}
	add(owner, file.Mode>>6, none)
	add(ownGroup, file.Mode>>3, none)
	add(namedGroup, file.Mode>>3, uint32(*group)) //nolint:gosec // podcheck has looked: from 0 to 2^31-1
	add(mask, file.Mode>>3, none)
	add(others, file.Mode, none)
	return list
}

// allow gives a file its mode, and its Pod's group the right to read it.
func allow(f *os.File, file configmap.File, group *int64) error {
	if err := f.Chmod(fs.FileMode(file.Mode)); err != nil { // whatever the umask is
		return err
	}
	list := acl(file, group)
	if list == nil {
		return noList(unix.Fremovexattr(int(f.Fd()), aclName)) //nolint:gosec // a file descriptor; the folder may have lists for what is made in it
	}
	err := unix.Fsetxattr(int(f.Fd()), aclName, list, 0) //nolint:gosec // likewise
	if errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("the Pod's fsGroup cannot be allowed to read it, since this file system has no access control lists (acl(5)): %w", err)
	}
	return err
}

// noList returns nil for an error that says that a file has no list.
func noList(err error) error {
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// allows reports whether a file has the list that it is meant to have.
func allows(f *os.File, file configmap.File, group *int64) bool {
	list := make([]byte, 256)
	n, err := unix.Fgetxattr(int(f.Fd()), aclName, list) //nolint:gosec // A file descriptor fits into an int.
	if err != nil {
		return group == nil && noList(err) == nil
	}
	return string(list[:n]) == string(acl(file, group))
}
