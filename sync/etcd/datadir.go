package etcd

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// dataLockTimeout is how long to wait for etcd to close its database. A crash-looping etcd holds it open only briefly.
const dataLockTimeout = 5 * time.Second

// errDatabaseInUse means that a running etcd has the database open.
var errDatabaseInUse = errors.New("is in use")

// readClusterVersion reads the cluster version from the database of a Pod's member without modifying it. It fails while
// etcd has the database open. The file, bucket and key names are defined by etcd (server/storage/datadir/datadir.go and
// server/storage/schema/bucket.go).
func readClusterVersion(pod *corev1.Pod) (*version.Version, error) {
	file, err := locateDatabase(pod)
	if err != nil {
		return nil, err
	}
	value, err := readKey(file, "cluster", "clusterVersion")
	if err != nil {
		return nil, err
	}
	clusterVersion := parseVersion(value)
	if clusterVersion == nil {
		return nil, fmt.Errorf("%s contains no cluster version", file)
	}
	return clusterVersion, nil
}

func locateDatabase(pod *corev1.Pod) (string, error) {
	member, _ := controlplane.Find(pod, controlplane.Etcd)
	dataDir, err := controlplane.HostFile(pod, member.Container, member.Get("data-dir"))
	if err != nil {
		return "", fmt.Errorf("--data-dir: %w", err)
	}
	return path.Join(dataDir, "member", "snap", "db"), nil
}

// AdviseOnAccess returns advice if this process cannot see or is denied the database of a Pod's member, and otherwise nil.
func AdviseOnAccess(pod *corev1.Pod) *lifecycle.Advice {
	name, err := locateDatabase(pod)
	if err != nil {
		return nil
	}
	file, err := os.Open(name) //nolint:gosec // The manifest selects the file.
	if err == nil {
		_ = file.Close() // Nothing was read.
	}
	advice := &lifecycle.Advice{Problem: "the agent cannot read etcd's data, so it could not roll back a failed minor upgrade"}
	switch dir := findMaskedDir(name); {
	case dir != "":
		advice.Detail = "the service's sandbox hides " + dir + ", which contains " + name
		advice.Fix = "add ProtectHome=read-only with `systemctl edit perch`, and restart perch"
	case errors.Is(err, os.ErrPermission):
		advice.Detail = err.Error()
		advice.Fix = "add CapabilityBoundingSet=CAP_DAC_READ_SEARCH with `systemctl edit perch`, and restart perch"
	default:
		return nil
	}
	return advice
}

// findMaskedDir returns the directory that hides a file from the service, or an empty string. ProtectHome=yes mounts an empty
// directory of mode 0 over /home and /root (systemd.exec(5)). With a capability that ignores the mode, the file merely seems
// to be missing. The way to the file may lead through a symbolic link.
func findMaskedDir(file string) string {
	_, err := filepath.EvalSymlinks(file)
	failure, hasPath := errors.AsType[*os.PathError](err)
	if !hasPath {
		return ""
	}
	dir := filepath.Dir(failure.Path)
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0 {
		return ""
	}
	return dir
}

// readKey returns a value from a bbolt database, or "" if the key does not exist.
func readKey(file, bucket, key string) (value string, err error) {
	err = viewDatabase(file, func(tx *bbolt.Tx) {
		if b := tx.Bucket([]byte(bucket)); b != nil {
			value = string(b.Get([]byte(key)))
		}
	})
	return value, err
}

// viewDatabase calls read with a read-only transaction on a bbolt database.
func viewDatabase(file string, read func(*bbolt.Tx)) (err error) {
	// bbolt maps the file into memory, and panics or faults if the file is damaged.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	opened, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() {
		if recover() != nil {
			// A leaked memory mapping would hold the lock and prevent etcd from starting.
			_ = syscall.Flock(int(opened.Fd()), syscall.LOCK_UN)
			_ = opened.Close()
			err = fmt.Errorf("%s is corrupt", file)
		}
	}()
	db, err := bbolt.Open(file, 0, &bbolt.Options{ReadOnly: true, Timeout: dataLockTimeout,
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return opened, nil }})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return fmt.Errorf("%s %w", file, errDatabaseInUse)
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", file, err)
	}
	defer db.Close() //nolint:errcheck // The database is read-only.
	return db.View(func(tx *bbolt.Tx) error {
		read(tx)
		return nil
	})
}
