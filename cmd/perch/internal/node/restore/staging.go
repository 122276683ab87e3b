package restore

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// This file puts new data beside the old, with the owner that etcd needs.

// owner is the user and the group of a file.
type owner struct{ uid, gid int }

// findOwner returns the user as which etcd runs, or else the owner of its data. An image may set a user that the manifest does not
// show, and the CIS benchmark gives the data to the user etcd even if the member runs as root.
func findOwner(p *plan) owner {
	o := owner{os.Getuid(), os.Getgid()}
	for _, dir := range []string{p.journal.DataDir, filepath.Join(p.journal.DataDir, memberDir)} {
		if info, err := os.Stat(dir); err == nil {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				o = owner{int(stat.Uid), int(stat.Gid)}
			}
		}
	}
	component, _ := controlplane.Find(p.member.Pod, controlplane.Etcd)
	ofPod := cmp.Or(p.member.Pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	ofContainer := cmp.Or(component.Container.SecurityContext, &corev1.SecurityContext{})
	if uid := cmp.Or(ofContainer.RunAsUser, ofPod.RunAsUser); uid != nil && *uid != 0 {
		o.uid = int(*uid)
	}
	if gid := cmp.Or(ofContainer.RunAsGroup, ofPod.RunAsGroup); gid != nil && *gid != 0 {
		o.gid = int(*gid)
	}
	return o
}

// createDataDirs gives etcd's directories to its owner, with the mode that the CIS benchmark requires, unless they have data
// already. If they are missing, or if the kubelet has just created them, they would belong to root.
func createDataDirs(j state.Restore, o owner) error {
	if exists(filepath.Join(j.DataDir, memberDir)) && (j.WALDir == "" || exists(j.WALDir)) {
		return nil
	}
	for _, dir := range []string{j.DataDir, j.WALDir} {
		if dir == "" {
			continue
		}
		// etcd must be able to pass through the directories above its own.
		if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // See above.
			return err
		}
		if err := errors.Join(os.Chmod(dir, 0o700), os.Chown(dir, o.uid, o.gid), durable.SyncDir(filepath.Dir(dir))); err != nil { //nolint:gosec // It is a directory.
			return err
		}
	}
	return nil
}

// stageData durably moves a restored member directory to j.Incoming, with its write-ahead log on the file system where etcd
// expects that.
func stageData(j state.Restore, restored string, o owner) error {
	staged := []string{filepath.Join(j.DataDir, j.Incoming, memberDir)}
	if err := os.Rename(restored, staged[0]); err != nil {
		return err
	}
	if j.WALDir != "" {
		staged = append(staged, filepath.Join(j.WALDir, j.Incoming))
		if err := moveAcrossFileSystems(filepath.Join(staged[0], "wal"), staged[1]); err != nil {
			return err
		}
	}
	for _, dir := range staged {
		if err := errors.Join(chownAndSync(dir, o), durable.SyncDir(filepath.Dir(dir))); err != nil {
			return err
		}
	}
	return durable.SyncDir(j.DataDir)
}

// chownAndSync gives a directory and its content to an owner, and flushes them to the disk.
func chownAndSync(dir string, o owner) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // Nothing is written through the directory's handle.
	return fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file, err := root.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(file.Chown(o.uid, o.gid), file.Sync(), file.Close()) //nolint:gosec // The file was opened through the root.
	})
}

func moveAcrossFileSystems(from, to string) error {
	entries, err := os.ReadDir(from)
	if err = errors.Join(err, os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	for _, entry := range entries {
		source, err := os.Open(filepath.Join(from, entry.Name()))
		if err != nil {
			return err
		}
		err = durable.Create(filepath.Join(to, entry.Name()), nil, func(target *os.File) error {
			_, err := io.Copy(target, source)
			return err
		})
		if err = errors.Join(err, source.Close()); err != nil {
			return err
		}
	}
	return os.RemoveAll(from)
}

// removeUnusedStaging removes the prepared data that no unfinished restore needs, including that of a killed command.
func (r *Runner) removeUnusedStaging() {
	_, member, err := r.listManifests()
	journal, journalErr := state.ReadRestore(r.machine.Config.State.Dir)
	if err != nil || journalErr != nil {
		return
	}
	data := etcd.LocateData(member)
	for _, dir := range []string{strings.TrimSuffix(data.DatabaseDir, "/member/snap"), data.WALDir} {
		entries, _ := os.ReadDir(dir) // A missing directory has nothing to remove.
		for _, entry := range entries {
			isNeeded := journal.IsUnfinished() && journal.Incoming == entry.Name()
			if strings.HasPrefix(entry.Name(), stagingPrefix+"-") && !isNeeded {
				if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
					r.Log.WithError(err).Warn("failed to remove temporary data")
				}
			}
		}
	}
}
