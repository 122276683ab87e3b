package volumes

import "github.com/perch-gitops/perch/internal/selinux"

// Label lets confined containers read the volumes where SELinux is enabled. New files inherit the label. A failure stops nothing,
// because the Pods may be unconfined; LacksLabel reports it.
func (d *Dir) Label() {
	if d.LacksLabel() {
		_ = selinux.LabelTree(d.path)
	}
}

// LacksLabel reports whether SELinux is enabled, and the directory exists without a label for containers.
func (d *Dir) LacksLabel() bool {
	return selinux.IsEnabled() && !isMissing(d.path) && !selinux.IsReadableByContainers(d.path)
}
