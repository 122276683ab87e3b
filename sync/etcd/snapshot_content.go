package etcd

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
)

// pageAlignmentBytes divides the size of every database, so the remainder of a snapshot file is the hash that etcd
// appends.
const pageAlignmentBytes = 512

// SnapshotInfo describes the content of a snapshot.
type SnapshotInfo struct {
	// Revision is the last revision in the data.
	Revision int64
	// ClusterVersion is the version whose format the data has, such as "3.6.0". An older etcd cannot open it.
	ClusterVersion string
	// Members lists the voting members that have started, sorted by name.
	Members []Member
	// FrozenRevision is the argument of Client.Freeze, or zero if the data is from before such a call.
	FrozenRevision int64
}

// VerifySnapshot rereads a snapshot and checks it against its trailing hash, as etcdutl does before a restore. It returns
// that hash in hexadecimal.
func VerifySnapshot(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close() //nolint:errcheck // The file is read-only.
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	verifier := newSnapshotVerifier()
	if _, err := io.CopyN(verifier, file, info.Size()); err != nil {
		return "", err
	}
	return verifier.finish()
}

// CompleteSnapshot appends the hash of a snapshot to a copy of member/snap/db, and reports whether the file was such a copy.
// etcdutl tells the two apart by their size as well (etcdutl/snapshot/v3_snapshot.go, hasChecksum).
func CompleteSnapshot(file *os.File) (isCopy bool, err error) {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil || size%pageAlignmentBytes != 0 {
		return false, err
	}
	sum := sha256.New()
	if _, err = io.Copy(sum, io.NewSectionReader(file, 0, size)); err == nil {
		_, err = file.Write(sum.Sum(nil))
	}
	return true, err
}

// HashSnapshot returns the hash that VerifySnapshot would return for the content that write produces, after CompleteSnapshot.
func HashSnapshot(write func(io.Writer) error) (string, error) {
	verifier := newSnapshotVerifier()
	if err := write(verifier); err != nil {
		return "", err
	}
	if verifier.size%pageAlignmentBytes != 0 {
		return hex.EncodeToString(verifier.tail), nil
	}
	_, _ = verifier.hash.Write(verifier.tail) // A hash returns no error.
	return hex.EncodeToString(verifier.hash.Sum(nil)), nil
}

// snapshotVerifier checks a snapshot that is written to it.
type snapshotVerifier struct {
	hash hash.Hash
	size int64
	// head holds the first bytes. tail holds the last ones, which are not hashed yet because they may be the trailer.
	head, tail []byte
}

func newSnapshotVerifier() *snapshotVerifier { return &snapshotVerifier{hash: sha256.New()} }

func (v *snapshotVerifier) Write(data []byte) (int, error) {
	v.size += int64(len(data))
	v.head = append(v.head, data[:min(len(data), DatabaseHeaderBytes-len(v.head))]...)
	v.tail = append(v.tail, data...)
	if end := len(v.tail) - sha256.Size; end > 0 {
		_, _ = v.hash.Write(v.tail[:end]) // A hash returns no error.
		v.tail = append(v.tail[:0], v.tail[end:]...)
	}
	return len(data), nil
}

// finish returns the hash of a complete and intact snapshot.
func (v *snapshotVerifier) finish() (string, error) {
	switch size := v.size - sha256.Size; {
	case size <= 0 || size%pageAlignmentBytes != 0:
		return "", fmt.Errorf("snapshot is incomplete: %d bytes is not a valid size for a database and its hash", v.size)
	case !bytes.Equal(v.tail, v.hash.Sum(nil)):
		return "", errors.New("snapshot is corrupt: hash mismatch")
	case !IsDatabase(v.head):
		return "", errors.New("snapshot is not an etcd database")
	}
	return hex.EncodeToString(v.tail), nil
}

// DatabaseHeaderBytes is the number of bytes that IsDatabase needs.
const DatabaseHeaderBytes = 20

// IsDatabase reports whether a file starts like an etcd database: bbolt's meta page has a 16-byte header followed by the
// magic number.
func IsDatabase(head []byte) bool {
	return len(head) >= DatabaseHeaderBytes && binary.NativeEndian.Uint32(head[16:]) == 0xED0CDAED
}

// ErrForeignDatabase means that a file has the format of etcd's database, but none of its buckets.
var ErrForeignDatabase = errors.New("it holds no data of etcd")

// InspectSnapshot reads a few pages of a snapshot, or of the database of a stopped member. The buckets and keys are
// defined in server/storage/schema/bucket.go, and a revision is encoded in server/storage/mvcc/revision.go.
func InspectSnapshot(path string) (info SnapshotInfo, err error) {
	file, err := os.Stat(path)
	if err != nil {
		return info, err
	}
	var contentErr error
	err = viewDatabase(path, func(tx *bbolt.Tx) {
		if tx.Size() > file.Size() {
			contentErr = fmt.Errorf("the database is incomplete: it has %d of %d bytes", file.Size(), tx.Size())
			return
		}
		keys := tx.Bucket([]byte("key"))
		if keys == nil {
			contentErr = ErrForeignDatabase
			return
		}
		last, _ := keys.Cursor().Last()
		revisions := [][]byte{last}
		// A compaction removes the last revision if that is a deletion.
		if meta := tx.Bucket([]byte("meta")); meta != nil {
			revisions = append(revisions, meta.Get([]byte("scheduledCompactRev")))
		}
		for _, revision := range revisions {
			if len(revision) >= 8 {
				info.Revision = max(info.Revision, int64(binary.BigEndian.Uint64(revision))) //nolint:gosec // etcd stores an int64.
			}
		}
		if members := tx.Bucket([]byte("members")); members != nil {
			info.Members = decodeMembers(members)
		}
		if alarms := tx.Bucket([]byte("alarm")); alarms != nil {
			info.FrozenRevision = readFrozenRevision(alarms)
		}
		if cluster := tx.Bucket([]byte("cluster")); cluster != nil {
			info.ClusterVersion = string(cluster.Get([]byte("clusterVersion")))
		}
	})
	return info, cmp.Or(err, contentErr)
}

// decodeMembers skips what it cannot decode (server/etcdserver/api/membership/member.go).
func decodeMembers(bucket *bbolt.Bucket) (members []Member) {
	cursor := bucket.Cursor()
	for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
		var stored struct {
			Member
			IsLearner bool `json:"isLearner"`
		}
		if json.Unmarshal(value, &stored) == nil && stored.Name != "" && !stored.IsLearner {
			members = append(members, stored.Member)
		}
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return members
}
