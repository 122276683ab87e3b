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

// aclAttribute is the extended attribute that holds a file's access control list (acl(5)).
//
// The kubelet changes the group of a ConfigMap's files to the Pod's fsGroup (pkg/volume/volume_linux.go). The agent
// lacks the privilege to change ownership, so it grants the group access through an ACL, which a file's owner can set
// without privileges.
const aclAttribute = "system.posix_acl_access"

// These constants are defined in linux/posix_acl.h and linux/posix_acl_xattr.h.
const (
	aclVersion     = 2
	aclUserObj     = 0x01
	aclGroupObj    = 0x04
	aclGroup       = 0x08
	aclMask        = 0x10
	aclOther       = 0x20
	aclUndefinedID = 0xffffffff
)

// encodeACL returns a file's ACL in the kernel's format (linux/posix_acl_xattr.h), or nil if the file needs none.
func encodeACL(file configmap.File, group *int64) []byte {
	if group == nil {
		return nil
	}
	acl := binary.LittleEndian.AppendUint32(nil, aclVersion)
	add := func(tag uint16, bits uint32, id uint32) {
		acl = binary.LittleEndian.AppendUint16(acl, tag)
		acl = binary.LittleEndian.AppendUint16(acl, uint16(bits&7)) //nolint:gosec // The value has only three bits.
		acl = binary.LittleEndian.AppendUint32(acl, id)
	}
	add(aclUserObj, file.Mode>>6, aclUndefinedID)
	add(aclGroupObj, file.Mode>>3, aclUndefinedID)
	add(aclGroup, file.Mode>>3, uint32(*group)) //nolint:gosec // Package podcheck restricts fsGroup to the range 0 to 2^31-1.
	add(aclMask, file.Mode>>3, aclUndefinedID)
	add(aclOther, file.Mode, aclUndefinedID)
	return acl
}

// setPermissions sets a file's mode and grants the Pod's fsGroup access to it.
func setPermissions(f *os.File, file configmap.File, group *int64) error {
	// Set the mode explicitly, because the umask may have cleared bits.
	if err := f.Chmod(fs.FileMode(file.Mode)); err != nil {
		return err
	}
	acl := encodeACL(file, group)
	if acl == nil {
		// Remove any ACL that the file inherited from its directory's default ACL.
		return ignoreMissingACL(unix.Fremovexattr(int(f.Fd()), aclAttribute)) //nolint:gosec // A file descriptor fits into an int.
	}
	err := unix.Fsetxattr(int(f.Fd()), aclAttribute, acl, 0) //nolint:gosec // A file descriptor fits into an int.
	if errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("cannot grant read access to the Pod's fsGroup: the file system does not support access control lists (acl(5)): %w", err)
	}
	return err
}

// ignoreMissingACL returns nil if err means that a file has no ACL, and err otherwise.
func ignoreMissingACL(err error) error {
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// hasDesiredACL reports whether a file's ACL matches the desired one.
func hasDesiredACL(f *os.File, file configmap.File, group *int64) bool {
	acl := make([]byte, 256)
	n, err := unix.Fgetxattr(int(f.Fd()), aclAttribute, acl) //nolint:gosec // A file descriptor fits into an int.
	if err != nil {
		return group == nil && ignoreMissingACL(err) == nil
	}
	return string(acl[:n]) == string(encodeACL(file, group))
}
