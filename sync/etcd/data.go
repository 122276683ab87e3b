package etcd

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// maxConfigFileBytes limits how much of etcd's configuration file is read.
const maxConfigFileBytes = 1 << 20

// Data is the place on this node where a manifest's member looks for its data.
type Data struct {
	controlplane.EtcdStorage
	// isInferred is true if the directories were found by searching the Pod's volumes.
	isInferred bool
}

// LocateData returns the place of a member's data. If the manifest does not reveal it, the first data directory in the
// Pod's volumes is assumed.
func LocateData(m render.Manifest) Data {
	data := Data{EtcdStorage: guard.FindEtcdStorage(m, readConfigFile)}
	if data.WALDir != "" || data.IsEphemeral {
		return data
	}
	for _, volume := range m.Pod.Spec.Volumes {
		if dir := findDataDir(volume); dir != "" {
			data.DatabaseDir = filepath.Join(dir, "member", "snap")
			data.WALDir = filepath.Join(dir, "member", "wal")
			data.isInferred = true
			break
		}
	}
	return data
}

func readConfigFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	return io.ReadAll(io.LimitReader(file, maxConfigFileBytes))
}

// String describes the place for a message.
func (d Data) String() string {
	if d.isInferred {
		return filepath.Dir(filepath.Dir(d.WALDir))
	}
	return d.Location
}

// IsKeptBy reports whether a member at next uses the same files, even if it reaches them through a link or a bind mount.
func (d Data) IsKeptBy(next Data) bool {
	// A path that has changed and cannot be resolved may name a new directory beside the one that was found.
	isUnverifiable := next.WALDir == "" || (next.isInferred && !next.IsOpaque)
	if isUnverifiable && d.Location != next.Location {
		return false
	}
	return isSameDir(d.DatabaseDir, next.DatabaseDir) && isSameDir(d.WALDir, next.WALDir)
}

func isSameDir(a, b string) bool {
	if a == b {
		return true
	}
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// HasWAL reports whether a member is known to have stored data in this place.
func (d Data) HasWAL() bool { return isWALDir(d.WALDir) }

// IsEmpty reports whether no member has stored data in this place. A directory that cannot be read is not empty.
func (d Data) IsEmpty() bool {
	_, err := os.ReadDir(d.WALDir)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && !d.HasWAL())
}

// DatabaseSize returns the size of the database file, or zero if it is unknown. etcd grows the file in steps of 16 MiB, so
// the size that counts against the quota may be lower by that much.
func (d Data) DatabaseSize() int64 {
	if d.DatabaseDir == "" {
		return 0
	}
	info, err := os.Stat(d.databaseFile())
	if err != nil {
		return 0
	}
	return info.Size()
}

// Quota returns the limit for the size of the database. It is not positive if there is none, or if it is unknown.
func (d Data) Quota() int64 {
	if d.IsOpaque {
		return 0
	}
	return parseQuota(d.QuotaBytes)
}

func (d Data) databaseFile() string { return filepath.Join(d.DatabaseDir, "db") }

// CheckMove returns an error unless next holds the current data of the stopped member that has used d. A member that
// starts on an older copy loses writes and votes that it has acknowledged.
func (d Data) CheckMove(next Data) error {
	if next.WALDir == "" || next.isInferred {
		return errors.New("perch cannot find the data there; give --data-dir an absolute path in a hostPath volume")
	}
	if next.IsEmpty() {
		return errors.New("there is no WAL in " + next.WALDir)
	}
	if d.IsEmpty() { // The files were moved rather than copied, so there is nothing to compare them with.
		return next.checkOwner()
	}
	if d.CheckStopped() != nil {
		return errors.New("etcd is still running")
	}
	if err := compareDirs(d.DatabaseDir, next.DatabaseDir); err != nil {
		return err
	}
	return compareDirs(d.WALDir, next.WALDir)
}

// checkOwner returns an error unless the data belongs to a member with the configured name, and no etcd uses it.
func (d Data) checkOwner() error {
	metadata, err := readWALMetadata(d.WALDir)
	if err != nil {
		return err
	}
	// The bucket and its keys are defined in server/storage/schema/membership.go.
	value, err := readKey(d.databaseFile(), "members", strconv.FormatUint(metadata.NodeID, 16))
	if err != nil {
		return err
	}
	var member struct {
		Name string `json:"name"`
	}
	if err := json.Unmarshal([]byte(value), &member); err != nil {
		return fmt.Errorf("the WAL in %s belongs to member %x, which the database does not list", d.WALDir, metadata.NodeID)
	}
	if controlplane.IsResolved(d.Name) && member.Name != d.Name {
		return fmt.Errorf("the WAL in %s belongs to member %q instead of %q", d.WALDir, member.Name, d.Name)
	}
	return nil
}

// compareDirs returns an error unless two directories hold the same data files. Of their content it compares only the
// newest WAL segment, to which every write is appended first, because a database may have gigabytes.
func compareDirs(original, duplicate string) error {
	if isSameDir(original, duplicate) {
		return nil
	}
	want, err := summarizeDir(original)
	if err != nil {
		return err
	}
	got, err := summarizeDir(duplicate)
	if err != nil {
		return err
	}
	if !bytes.Equal(want, got) {
		return fmt.Errorf("%s is not an exact copy of %s; with etcd stopped, find out which one it has used last, and copy that one again or rename the other", duplicate, original)
	}
	return nil
}

// summarizeDir returns a hash of the names and sizes of etcd's files in a directory, and of its newest WAL segment.
func summarizeDir(dir string) ([]byte, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	var newestSegment string
	for _, entry := range entries {
		extension := filepath.Ext(entry.Name())
		if entry.Name() != "db" && extension != ".wal" && extension != ".snap" {
			continue
		}
		info, err := entry.Info()
		if err != nil {
			return nil, err
		}
		sizes[entry.Name()] = info.Size()
		if extension == ".wal" { // The entries are sorted, and a segment's name starts with its number.
			newestSegment = entry.Name()
		}
	}
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		hash.Write(fmt.Appendf(nil, "%s %d\n", name, sizes[name]))
	}
	if newestSegment != "" {
		segment, err := os.Open(filepath.Join(dir, newestSegment))
		if err != nil {
			return nil, err
		}
		defer segment.Close() //nolint:errcheck // The file is only read.
		if _, err := io.Copy(hash, segment); err != nil {
			return nil, err
		}
	}
	return hash.Sum(nil), nil
}
