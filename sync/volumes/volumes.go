// Package volumes is the only writer of the directories that Pods mount in place of ConfigMaps and Secrets.
//
// A volume's directory is named after the digest of its content and is renamed into place once it is complete, so
// different content always has a different directory. Running containers have the directory itself mounted, so drift is
// repaired inside it.
// Writing new content into the same directory would restart no Pod, and the old manifest would not restore the old files.
//
// All access below the volumes directory goes through an [os.Root], so no stored path, digest or symbolic link can
// escape it.
package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
)

// Dir is the volumes directory. It is not safe for concurrent use.
type Dir struct {
	path          string
	identityFiles []string
	// swept is true once the temporary files of a killed process have been removed.
	swept     bool
	keyChecks keyChecks
}

// New returns the volumes directory at an absolute path, which must be configmap.Root for the kubelet to find the
// files. The directory is created on the first write. The identity files hold the keys that decrypt Secrets.
func New(path string, identityFiles ...string) *Dir {
	return &Dir{path: path, identityFiles: identityFiles}
}

// Write durably creates a volume, or repairs all drift in an existing one.
func (d *Dir) Write(f configmap.Directory) error { return d.write(f, (*volume).repair) }

// Create creates a volume if its directory is missing. It does not modify the files of an existing volume.
func (d *Dir) Create(f configmap.Directory) error { return d.write(f, (*volume).restoreChecksums) }

// RestoreMissing is like Create, but also restores the missing files of an existing volume.
func (d *Dir) RestoreMissing(f configmap.Directory) error {
	return d.write(f, func(v *volume) error { return v.repairSelected(func(d difference) bool { return d.isMissing }) })
}

// IsEdited reports whether an existing volume has drift that RestoreMissing would leave, or cannot be read.
func (d *Dir) IsEdited(f configmap.Directory) (isEdited bool) {
	err := d.read(f, func(v *volume) error {
		differences, err := v.compare()
		isEdited = slices.ContainsFunc(differences, func(d difference) bool { return !d.isMissing })
		return err
	})
	return isEdited || err != nil
}

// write creates a volume, or calls update if it exists.
func (d *Dir) write(f configmap.Directory, update func(*volume) error) error {
	v, err := d.newVolume(f)
	if err != nil {
		return err
	}
	if v.root, err = d.openForWriting(); err != nil {
		return err
	}
	defer v.root.Close() //nolint:errcheck // It is open only for reading.
	if d.Has(v.digest) {
		err = update(v)
	} else {
		err = v.create()
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", d.Path(v.digest), err)
	}
	return nil
}

// Differences describes the drift in a volume and reports whether its whole directory is missing. It is read-only, so
// it is safe to call while an agent is running.
func (d *Dir) Differences(f configmap.Directory) (descriptions []string, missing bool, err error) {
	if !d.Has(f.Digest()) {
		return []string{"the directory is missing"}, true, nil
	}
	err = d.read(f, func(v *volume) error {
		differences, err := v.compare()
		for _, difference := range differences {
			descriptions = append(descriptions, difference.description)
		}
		return err
	})
	return descriptions, false, err
}

// read opens an existing volume and passes it to inspect.
func (d *Dir) read(f configmap.Directory, inspect func(*volume) error) error {
	v, err := d.newVolume(f)
	if err != nil {
		return err
	}
	if v.root, err = os.OpenRoot(d.path); err != nil {
		return err
	}
	defer v.root.Close() //nolint:errcheck // It is open only for reading.
	return inspect(v)
}

// Path returns the directory of the volume with the given digest.
func (d *Dir) Path(digest string) string { return filepath.Join(d.path, digest) }

var digestPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

// Has reports whether the volume with the given digest exists as a directory. A symbolic link does not count.
func (d *Dir) Has(digest string) bool {
	if !digestPattern.MatchString(digest) {
		return false
	}
	info, err := os.Lstat(d.Path(digest))
	return err == nil && info.IsDir()
}

// Remove removes a volume, including the remains of an earlier failed removal. The volume must not be mounted by any
// container, which would get an empty directory from the runtime after a restart. Remove does nothing if the digest is
// malformed.
func (d *Dir) Remove(digest string) error {
	if !digestPattern.MatchString(digest) {
		return nil
	}
	if _, err := os.Stat(d.path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	root, err := d.openForWriting()
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // It is open only for reading.
	// Rename the volume first, so that a crash cannot leave a partial volume under its final name.
	trash := temporaryPrefix + digest
	if d.Has(digest) {
		if err := errors.Join(root.RemoveAll(trash), root.Rename(digest, trash)); err != nil {
			return err
		}
		if err := durable.SyncDirIn(root, "."); err != nil {
			return err
		}
	}
	// Remove the checksums last, because a remaining volume could not be verified without them.
	return errors.Join(root.RemoveAll(trash), root.RemoveAll(digest+checksumsSuffix))
}
