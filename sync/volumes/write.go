package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
)

// directoryMode is the mode that the kubelet uses (pkg/volume/util/atomic_writer.go, newTimestampDir).
const directoryMode = 0o755

// volume holds the desired content of one mounted directory for the duration of one operation.
type volume struct {
	dir *Dir
	// root is the opened volumes directory.
	root    *os.Root
	digest  string
	desired configmap.Directory
	// directories lists "." and all subdirectories, each after its parent.
	directories []string
}

// newVolume returns a volume after validating that all of its paths stay inside its directory. The caller must set
// root.
func (d *Dir) newVolume(f configmap.Directory) (*volume, error) {
	v := &volume{dir: d, digest: f.Digest(), desired: f}
	for _, file := range f.Files {
		if !isLocalPath(file.Path) {
			return nil, fmt.Errorf("file %q is outside its volume %s; fix its path in the repository", file.Path, d.Path(v.digest))
		}
	}
	// Earlier versions stored mount points such as "../x" for a mountPath with "..". No container needs them, and the
	// files of such a revision must still be written.
	f.MountPoints = slices.DeleteFunc(slices.Clone(f.MountPoints), func(name string) bool { return !isLocalPath(name) })
	v.directories = append([]string{"."}, f.Directories()...)
	return v, nil
}

func isLocalPath(name string) bool { return name != "." && fs.ValidPath(name) }

// path returns the name of one of the volume's files relative to root.
func (v *volume) path(name string) string { return path.Join(v.digest, name) }

// create writes a volume whose directory does not exist yet.
func (v *volume) create() error {
	files, err := v.decryptForWriting(v.desired.Files)
	if err != nil {
		return err
	}
	staging := temporaryPrefix + v.digest
	if err := v.root.RemoveAll(staging); err != nil {
		return err
	}
	defer v.root.RemoveAll(staging) //nolint:errcheck // The next start removes it, too.
	if err := v.populate(staging, files); err != nil {
		return err
	}
	if err := v.writeChecksums(files); err != nil {
		return err
	}
	if info, err := v.root.Lstat(v.digest); err == nil && !info.IsDir() {
		if err := v.root.Remove(v.digest); err != nil {
			return err
		}
	}
	err = renameNoReplace(v.root, staging, v.digest)
	if errors.Is(err, unix.EEXIST) {
		// A container started in the meantime and has mounted the empty directory that the runtime created for it.
		return v.repair()
	}
	if err != nil {
		return err
	}
	return durable.SyncDirIn(v.root, ".")
}

// populate writes the volume's directories and files below a new directory.
func (v *volume) populate(dir string, files []configmap.File) error {
	for _, name := range v.directories {
		if err := v.createDirectory(path.Join(dir, name)); err != nil {
			return err
		}
	}
	for _, file := range files {
		if err := v.createFile(path.Join(dir, file.Path), file); err != nil {
			return err
		}
	}
	for _, name := range slices.Backward(v.directories) {
		if err := durable.SyncDirIn(v.root, path.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (v *volume) createDirectory(name string) error {
	if err := v.root.Mkdir(name, directoryMode); err != nil {
		return err
	}
	return v.resetDirectoryMode(name) // The umask may have cleared bits.
}

// resetDirectoryMode sets the mode of a directory, which the caller has just created or inspected. It avoids
// Root.Chmod, which calls
// fchmodat2(2): older systemd versions deny that system call under the unit's SystemCallFilter.
func (v *volume) resetDirectoryMode(name string) error {
	parent, err := v.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()   //nolint:errcheck // It is open only for reading.
	fd := int(parent.Fd()) //nolint:gosec // A file descriptor fits into an int.
	if err := unix.Fchmodat(fd, path.Base(name), directoryMode, 0); err != nil {
		return &fs.PathError{Op: "chmod", Path: name, Err: err}
	}
	return nil
}

func (v *volume) createFile(name string, file configmap.File) error {
	return durable.CreateIn(v.root, name, file.Data, func(f *os.File) error { return setPermissions(f, file, v.desired.Group) })
}

// repair reverts all drift in an existing volume.
func (v *volume) repair() error { return v.repairSelected(func(difference) bool { return true }) }

func (v *volume) repairSelected(isSelected func(difference) bool) error {
	if err := v.restoreChecksums(); err != nil {
		return err
	}
	differences, err := v.compare()
	if err != nil {
		return err
	}
	// A Secret that cannot be decrypted must not keep the other files from being repaired.
	var errs []error
	for _, difference := range differences {
		if !isSelected(difference) {
			continue
		}
		err := difference.repair()
		if err == nil {
			err = durable.SyncDirIn(v.root, path.Dir(v.path(difference.name)))
		}
		// Stop here, because the directory's files would be written through whatever has replaced it.
		if err != nil && difference.isDirectory {
			return errors.Join(append(errs, err)...)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (v *volume) replaceDirectory(name string) error {
	if err := v.root.RemoveAll(v.path(name)); err != nil {
		return err
	}
	return v.createDirectory(v.path(name))
}

func (v *volume) replaceFile(file configmap.File) error {
	files, err := v.decryptForWriting([]configmap.File{file})
	if err != nil {
		return err
	}
	return v.replace(v.path(file.Path), func(staging string) error { return v.createFile(staging, files[0]) })
}

// replace creates a file outside the volume and renames it into place, because containers may read the directory
// concurrently, and some load every file in it.
func (v *volume) replace(name string, create func(staging string) error) error {
	const staging = temporaryPrefix + "file"
	if err := v.root.RemoveAll(staging); err != nil {
		return err
	}
	err := create(staging)
	if info, statErr := v.root.Lstat(name); err == nil && statErr == nil && info.IsDir() {
		err = v.root.RemoveAll(name)
	}
	if err == nil {
		err = v.root.Rename(staging, name)
	}
	if err != nil {
		return errors.Join(err, v.root.RemoveAll(staging))
	}
	return nil
}
