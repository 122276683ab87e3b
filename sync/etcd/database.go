package etcd

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
)

// metaBytes covers bbolt's two meta pages at any page size.
const metaBytes = 128 << 10

// WriteSnapshot writes the database of a member that does not serve to w, in the format of a snapshot. The result lacks the
// writes that are only in the member's write-ahead log.
//
// Such a member may be running without a quorum, and then holds the lock on its database. bbolt overwrites no page that its
// current meta page refers to, so the copy is consistent if the meta pages have not changed meanwhile.
func (d Data) WriteSnapshot(w io.Writer) error {
	file, err := os.Open(d.databaseFile())
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	readMeta := func() ([]byte, error) { return io.ReadAll(io.NewSectionReader(file, 0, metaBytes)) }
	before, err := readMeta()
	if err != nil {
		return err
	}
	if !IsDatabase(before) {
		return fmt.Errorf("%s is not an etcd database", file.Name())
	}
	hash := sha256.New()
	if _, err := io.Copy(io.MultiWriter(w, hash), file); err != nil {
		return err
	}
	after, err := readMeta()
	if err == nil && !bytes.Equal(before, after) {
		err = errors.New("etcd changed its database while it was copied; try again")
	}
	if err == nil {
		_, err = w.Write(hash.Sum(nil))
	}
	return err
}

// Inspect reads the database in this place. It fails while etcd has it open.
func (d Data) Inspect() (SnapshotInfo, error) { return InspectSnapshot(d.databaseFile()) }

// ClusterID returns the ID of the cluster whose member has written the data in this place, or zero.
func (d Data) ClusterID() uint64 { return ReadClusterID(d.WALDir) }

// ReadClusterID returns the ID of the cluster in a write-ahead log, or zero if it cannot be read.
func ReadClusterID(walDir string) uint64 {
	metadata, _ := readWALMetadata(walDir) // The metadata is zero after an error.
	return metadata.ClusterID
}

// CheckStopped returns an error while an etcd has the database in this place open.
func (d Data) CheckStopped() error {
	if _, err := readKey(d.databaseFile(), "cluster", "clusterVersion"); errors.Is(err, errDatabaseInUse) {
		return err
	}
	return nil
}
