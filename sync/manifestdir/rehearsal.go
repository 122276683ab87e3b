package manifestdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

// RehearsalExtension ends the file names of the temporary Pods of package rehearsal. The kubelet reads files with any
// extension, and the manifests of a revision always end in ".yaml". Scan omits these files.
const RehearsalExtension = ".perch-rehearsal"

// ErrRehearsalRunning indicates that another process holds the RehearsalLock.
var ErrRehearsalRunning = errors.New("another rehearsal is running")

// RehearsalLock is the exclusive right to write and remove the manifests of temporary Pods. The agent and
// `perch plan --rehearse` both need it. The kernel releases it when its process ends, so any temporary manifest that a
// new holder finds was left behind.
type RehearsalLock struct{ dir *os.File }

// LockRehearsal acquires the RehearsalLock or returns ErrRehearsalRunning. It locks the directory itself with flock(2),
// which needs no file and does not affect the kubelet.
func (d *Dir) LockRehearsal() (*RehearsalLock, error) {
	dir, err := os.Open(d.path)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil { //nolint:gosec // A file descriptor fits into an int.
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = ErrRehearsalRunning
		}
		return nil, errors.Join(fmt.Errorf("lock %s: %w", d.path, err), dir.Close())
	}
	return &RehearsalLock{dir}, nil
}

// Unlock releases the lock.
func (l *RehearsalLock) Unlock() error { return l.dir.Close() }

// Write writes the manifest of a temporary Pod, whose file name must end in RehearsalExtension.
func (l *RehearsalLock) Write(m render.Manifest) error {
	if !isRehearsalFile(m.File) {
		return fmt.Errorf("write temporary manifest %s: the name must end in %s", m.File, RehearsalExtension)
	}
	if err := durable.WriteFile(filepath.Join(l.dir.Name(), m.File), m.Data); err != nil {
		return fmt.Errorf("write temporary manifest: %w", err)
	}
	return nil
}

// RemoveAll removes the manifests of all temporary Pods, including partly written ones.
func (l *RehearsalLock) RemoveAll() error {
	entries, err := os.ReadDir(l.dir.Name())
	for _, entry := range entries {
		if isRehearsalFile(entry.Name()) {
			err = errors.Join(err, durable.Remove(filepath.Join(l.dir.Name(), entry.Name())))
		}
	}
	if err != nil {
		return fmt.Errorf("remove temporary manifests: %w", err)
	}
	return nil
}

// HasRehearsal reports whether the directory contained the manifest of a temporary Pod.
func (s Scan) HasRehearsal() bool { return s.hasRehearsal }

// isRehearsalFile reports whether a name belongs to the manifest of a temporary Pod, or to the hidden file through which
// that manifest is written.
func isRehearsalFile(name string) bool {
	if strings.HasPrefix(name, ".") {
		name = strings.TrimRight(name, "0123456789")
	}
	return strings.HasSuffix(name, RehearsalExtension)
}
