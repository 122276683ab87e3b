package volumes

import (
	"bytes"
	"path"

	"github.com/perch-gitops/perch/render/configmap"
)

// Edit is a ConfigMap file whose content on disk differs from the desired content.
type Edit struct {
	// Path is relative to the volume.
	Path            string
	Actual, Desired []byte
}

// Edits returns the edited files of a volume for display. It omits the files of Secrets, and added files, which may be
// editor backups of a Secret. It does not modify the volume.
func (d *Dir) Edits(f configmap.Directory) (edits []Edit, err error) {
	if !d.Has(f.Digest()) {
		return nil, nil
	}
	err = d.read(f, func(v *volume) error {
		for _, file := range f.Files {
			if isSecret(file) || v.isBelowLink(file.Path) {
				continue
			}
			if actual, ok := v.readFile(v.path(file.Path)); ok && !bytes.Equal(actual, file.Data) {
				edits = append(edits, Edit{Path: file.Path, Actual: actual, Desired: file.Data})
			}
		}
		return nil
	})
	return edits, err
}

// isBelowLink reports whether any parent of a file is not a real directory. A symbolic link there could lead into the
// volume of a Secret.
func (v *volume) isBelowLink(name string) bool {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if info, err := v.root.Lstat(v.path(dir)); err != nil || !info.IsDir() {
			return true
		}
	}
	return false
}
