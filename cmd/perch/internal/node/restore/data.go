package restore

import (
	"cmp"
	"errors"
	"fmt"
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

// All data stays inside etcd's directories, because each of them may be a mount point. etcd ignores other entries there.
const (
	// memberDir is the subdirectory of the data directory that etcd uses.
	memberDir = "member"
	// stagingPrefix starts the name of the directory in which new data is prepared.
	stagingPrefix = "perch-restore"
)

func (r *Runner) newDirName(prefix string) string { return newDirName(r.journal.DataDir, prefix) }

// newDirName returns a dated name that a directory does not have yet.
func newDirName(dir, prefix string) string {
	base := prefix + "-" + now().Format("20060102-150405")
	name := base
	for i := 2; exists(filepath.Join(dir, name)); i++ {
		name = fmt.Sprintf("%s-%d", base, i)
	}
	return name
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// swapData moves the old data out and the new data in. etcd must be stopped, and its manifest parked.
func (r *Runner) swapData() error {
	j := r.journal
	if j.Phase == state.RestoreStopped {
		// Without the new data, the old data must stay. An operator may have cleaned up since the last attempt.
		if j.Incoming != "" && !hasData(*j, j.Incoming) {
			return fmt.Errorf("%s no longer has the data to move in", filepath.Join(j.DataDir, j.Incoming))
		}
		if j.Incoming != "" {
			if err := moveData(*j, "", j.Outgoing); err != nil {
				return err
			}
		}
		if err := r.advance(state.RestoreMovedOut); err != nil {
			return err
		}
	}
	if j.Incoming != "" {
		if err := moveData(*j, j.Incoming, ""); err != nil {
			return err
		}
	}
	if !hasData(*j, "") {
		return fmt.Errorf("%s has no complete data, and etcd must not start empty", j.DataDir)
	}
	return r.advance(state.RestoreMovedIn)
}

// moveData durably moves a member's data between two subdirectories, of which "" is etcd's own place. It moves whatever is
// left, so it can be repeated.
func moveData(j state.Restore, from, to string) error {
	err := moveEntries(filepath.Join(j.DataDir, from), filepath.Join(j.DataDir, to), func(name string) bool { return name == memberDir })
	if err == nil && j.WALDir != "" {
		err = moveEntries(filepath.Join(j.WALDir, from), filepath.Join(j.WALDir, to), isWALFile)
	}
	return err
}

// isWALFile also matches the segments that etcd has allocated in advance, or has set aside as broken.
func isWALFile(name string) bool {
	return strings.Contains(name, ".wal") || strings.HasSuffix(name, ".tmp")
}

func moveEntries(from, to string, matches func(name string) bool) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, entry := range entries {
		if !matches(entry.Name()) {
			continue
		}
		if exists(filepath.Join(to, entry.Name())) {
			return fmt.Errorf("both %s and %s have %s; move one of them away", from, to, entry.Name())
		}
		if err := os.Rename(filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())); err != nil {
			return err
		}
	}
	return errors.Join(durable.SyncDir(to), durable.SyncDir(from))
}

// hasData reports whether a subdirectory has both a database and a write-ahead log.
func hasData(j state.Restore, subdir string) bool { return hasDatabase(j, subdir) && hasWAL(j, subdir) }

func hasDatabase(j state.Restore, subdir string) bool {
	return exists(filepath.Join(j.DataDir, subdir, memberDir, "snap", "db"))
}

func hasWAL(j state.Restore, subdir string) bool {
	dir := filepath.Join(j.DataDir, subdir, memberDir, "wal")
	if j.WALDir != "" {
		dir = filepath.Join(j.WALDir, subdir)
	}
	return etcd.ReadClusterID(dir) != 0
}

// hasOriginalData reports whether the data from before a restore exists, wherever that restore has left it.
func hasOriginalData(j state.Restore) bool {
	mayBeInPlace := j.Original == j.Outgoing && (j.Phase == state.RestoreBegun || j.Phase == state.RestoreStopped)
	isFound := func(has func(state.Restore, string) bool) bool {
		return has(j, j.Original) || (mayBeInPlace && has(j, ""))
	}
	return isFound(hasDatabase) && isFound(hasWAL)
}

// owner is the user and the group of a file.
type owner struct{ uid, gid int }

// findOwner returns the user as which etcd runs. An image may set one that the manifest does not show.
func findOwner(p *plan) (o owner) {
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
	if uid := cmp.Or(ofContainer.RunAsUser, ofPod.RunAsUser); uid != nil {
		o.uid = int(*uid)
	}
	if gid := cmp.Or(ofContainer.RunAsGroup, ofPod.RunAsGroup); gid != nil {
		o.gid = int(*gid)
	}
	return o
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
	journal, journalErr := state.ReadRestore(r.config.State.Dir)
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
