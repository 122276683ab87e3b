package restore

import (
	"cmp"
	"os"
	"slices"

	"github.com/perch-gitops/perch/internal/selinux"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file sets the SELinux labels of the paths that a restore creates. A failure stops nothing, because the Pods may be unconfined.

// labeler labels the paths that had the type for containers when a backup was taken.
type labeler struct {
	paths map[string]bool
	// err is the first failure.
	err error
}

func (r *Runner) newLabeler(description archive.Description) *labeler {
	l := &labeler{paths: map[string]bool{}}
	if r.machine.Backups.Host.HasSELinux && description.SELinux != nil {
		for _, path := range description.SELinux.ContainerFiles {
			l.paths[r.locateFile(path)] = true
		}
	}
	return l
}

func (l *labeler) apply(path string, created *os.File) {
	if l.paths[path] {
		l.err = cmp.Or(l.err, selinux.Label(created))
	}
}

func (r *Runner) warnAboutLabels(err error) {
	if err != nil {
		r.Operator.Reportf("Warning: %v. If a Pod is denied access to its files, label them with `chcon -R -t %s PATH`.", err, selinux.ContainerType)
	}
}

// adviseOnLabels labels the volumes, and prints the command for the other mounted files if the backup has recorded no labels.
func (r *Runner) adviseOnLabels(plan installation, description archive.Description) {
	if !r.machine.Backups.Host.HasSELinux {
		return
	}
	volumes.New(r.machine.Config.State.Volumes).Label()
	var paths []string
	for _, mount := range backup.ListMounts(plan.manifests) {
		for _, file := range plan.files {
			path := mount.Path
			if backup.IsBroad(path) {
				path = file.Path
			}
			if backup.IsWithin(file.Path, mount.Path) && findRoot(paths, path) == "" {
				paths = append(paths, path)
			}
		}
	}
	if description.SELinux == nil && len(paths) > 0 {
		r.Operator.Reportf("This backup has no SELinux labels. If the container runtime confines these Pods, run:\n\n  %s\n",
			shell.Join(slices.Concat([]string{"chcon", "-R", "-t", selinux.ContainerType}, paths)))
	}
}

// labelDataDirs labels those of etcd's directories that are empty, and so are new. The restored data inherits the label.
func (r *Runner) labelDataDirs(j state.Restore) {
	for _, dir := range []string{j.DataDir, j.WALDir} {
		entries, err := os.ReadDir(dir)
		entries = slices.DeleteFunc(entries, func(entry os.DirEntry) bool { return entry.Name() == "lost+found" })
		if r.machine.Backups.Host.HasSELinux && err == nil && len(entries) == 0 {
			r.warnAboutLabels(selinux.LabelTree(dir))
		}
	}
}
