package volumes

import (
	"bytes"
	"path"

	"github.com/perch-gitops/perch/render/configmap"
)

// Edit is a file of a ConfigMap whose content on the disk differs from the desired content.
type Edit struct {
	Path            string // relative to the volume
	Actual, Desired []byte
}

// Edits returns the edited files of a volume for display. It never returns a Secret's file, or an added file, which may be an
// editor's backup of one. It writes nothing.
func (d *Dir) Edits(f configmap.Folder) (edits []Edit, err error) {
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

// isBelowLink reports whether a parent of a file is not a directory. A link there may lead into the volume of a Secret.
func (v *volume) isBelowLink(name string) bool {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if info, err := v.root.Lstat(v.path(dir)); err != nil || !info.IsDir() {
			return true
		}
	}
	return false
}
