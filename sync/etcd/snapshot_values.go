package etcd

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// revisionBytes is the length of an encoded revision. That of a deletion has one more byte (server/storage/mvcc/revision.go).
const revisionBytes = 17

// VisitSnapshot calls visit with the current value of each key below dir in a snapshot, or in the database of a stopped
// member. It needs no etcd, and keeps 16 bytes for each key in memory.
func VisitSnapshot(path, dir string, visit func(key string, value []byte)) error {
	var contentErr error
	err := viewDatabase(path, func(tx *bbolt.Tx) {
		revisions := tx.Bucket([]byte("key"))
		if revisions == nil {
			contentErr = ErrForeignDatabase
			return
		}
		seen := map[[16]byte]bool{}
		cursor := revisions.Cursor()
		for revision, encoded := cursor.Last(); revision != nil; revision, encoded = cursor.Prev() {
			var entry mvccpb.KeyValue
			if err := proto.Unmarshal(encoded, &entry); err != nil {
				contentErr = fmt.Errorf("decode revision %x: %w", revision, err)
				return
			}
			sum := sha256.Sum256(entry.Key)
			id := [16]byte(sum[:])
			if !seen[id] && len(revision) == revisionBytes && bytes.HasPrefix(entry.Key, []byte(dir)) {
				visit(string(entry.Key), entry.Value)
			}
			seen[id] = true
		}
	})
	return cmp.Or(err, contentErr)
}
