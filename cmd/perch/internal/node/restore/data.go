package restore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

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
	// keptPrefix starts the name of a directory to whose data an undo can return.
	keptPrefix = "before"
)

// datedDirPattern matches the names that newDirName returns. Those with the same prefix sort by age.
var datedDirPattern = regexp.MustCompile(`^[a-z-]+-\d{8}-\d{6}(-\d+)?$`)

func isKeptDir(name string) bool {
	return strings.HasPrefix(name, keptPrefix+"-") && datedDirPattern.MatchString(name)
}

// newDirName returns a dated name that a directory does not have yet.
func newDirName(dir, prefix string) string {
	base := prefix + "-" + state.Now().Format("20060102-150405")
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
	// Without the new data, the old data must stay. An operator may have cleaned up since the last attempt.
	if j.Phase == state.RestoreStopped && j.Incoming != "" && !hasData(*j, j.Incoming) {
		return fmt.Errorf("%s no longer has the data to move in", filepath.Join(j.DataDir, j.Incoming))
	}
	if err := r.finishMove(); err != nil {
		return err
	}
	if err := checkHasData(*j); err != nil {
		return err
	}
	return r.advance(state.RestoreMovedIn)
}

// finishMove moves whatever is left of the old and the new data.
func (r *Runner) finishMove() error {
	j := r.journal
	if j.Incoming == "" {
		return nil
	}
	if j.Phase == state.RestoreStopped {
		if err := moveData(*j, "", j.Outgoing); err != nil {
			return err
		}
		if err := r.advance(state.RestoreMovedOut); err != nil {
			return err
		}
	}
	return moveData(*j, j.Incoming, "")
}

func checkHasData(j state.Restore) error {
	if !hasData(j, "") {
		return fmt.Errorf("%s has no complete data, and etcd must not start empty", j.DataDir)
	}
	return nil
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
	// The directory must be durable before it has the only name of the data.
	if err := errors.Join(os.MkdirAll(to, 0o700), durable.SyncDir(filepath.Dir(to))); err != nil {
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

func hasWAL(j state.Restore, subdir string) bool { return etcd.ReadRestoreClusterID(j, subdir) != 0 }

// hasOriginalData reports whether the data from before a restore exists, wherever that restore has left it.
func hasOriginalData(j state.Restore) bool {
	mayBeInPlace := j.Original == j.Outgoing && (j.Phase == state.RestoreBegun || j.Phase == state.RestoreStopped)
	isFound := func(has func(state.Restore, string) bool) bool {
		return has(j, j.Original) || (mayBeInPlace && has(j, ""))
	}
	return isFound(hasDatabase) && isFound(hasWAL)
}
