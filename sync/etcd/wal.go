package etcd

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file reads the beginning of a member's write-ahead log. etcd's own reader, in server/storage/wal, would
// add the whole server to perch's dependencies.

// walMetadata identifies the member that has written a WAL (etcdserverpb.Metadata).
type walMetadata struct{ NodeID, ClusterID uint64 }

const (
	// walHeaderBytes covers the checksum and the metadata with which a segment starts (wal.go, Create and cut), and all that
	// a restore writes, which is one short entry for each member.
	walHeaderBytes = 32 << 10

	walMetadataType = 1
	walSnapshotType = 5
)

// walRecord is a record of a WAL (walpb.Record), with the integer fields of its data.
type walRecord struct {
	recordType uint64
	fields     map[protowire.Number]uint64
}

// readWALMetadata reads the metadata of the first segment in a directory. Every segment repeats it.
func readWALMetadata(dir string) (walMetadata, error) {
	records, _, err := readFirstWALRecords(dir)
	if err != nil {
		return walMetadata{}, err
	}
	for _, record := range records {
		if record.recordType == walMetadataType {
			return walMetadata{NodeID: record.fields[1], ClusterID: record.fields[2]}, nil
		}
	}
	return walMetadata{}, fmt.Errorf("the first segment in %s does not start with the metadata of a WAL", dir)
}

// isRestoredWAL reports whether a WAL is still as `etcdutl snapshot restore` has written it. It then ends with a snapshot of
// the first term (saveWALAndSnap in etcdutl/snapshot/v3_snapshot.go), and any election appends to it.
func isRestoredWAL(dir string) bool {
	records, isComplete, err := readFirstWALRecords(dir)
	if err != nil || !isComplete || len(records) == 0 {
		return false
	}
	last := records[len(records)-1]
	return last.recordType == walSnapshotType && last.fields[2] == 1 // The fields of walpb.Snapshot are the index and the term.
}

// readFirstWALRecords returns the records within walHeaderBytes of the first segment, and whether it has no others.
func readFirstWALRecords(dir string) (records []walRecord, isComplete bool, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, false, err
	}
	i := slices.IndexFunc(entries, isWALSegment)
	if i < 0 {
		return nil, false, fmt.Errorf("there is no WAL in %s", dir)
	}
	file, err := os.Open(filepath.Join(dir, entries[i].Name()))
	if err != nil {
		return nil, false, err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	header, err := io.ReadAll(io.LimitReader(file, walHeaderBytes))
	if err != nil {
		return nil, false, err
	}
	// A frame starts with the length of its record in the lower 56 bits, and is padded to eight bytes (encoder.go).
	for len(header) >= 8 {
		length := binary.LittleEndian.Uint64(header) & (1<<56 - 1)
		if length == 0 { // A segment is preallocated with zeros.
			return records, true, nil
		}
		padded := (length + 7) &^ 7
		header = header[8:]
		if padded > uint64(len(header)) {
			break
		}
		// The fields of walpb.Record are the type, a checksum and the data.
		numbers, data := decodeFields(header[:length])
		fields, _ := decodeFields(data)
		records = append(records, walRecord{recordType: numbers[1], fields: fields})
		header = header[padded:]
	}
	return records, false, nil
}

// decodeFields returns the integer fields of a protobuf message by number, and its last field of bytes. It stops at the
// first field that is malformed or of another type.
func decodeFields(message []byte) (numbers map[protowire.Number]uint64, data []byte) {
	numbers = map[protowire.Number]uint64{}
	for len(message) > 0 {
		field, wireType, tagLength := protowire.ConsumeTag(message)
		if tagLength < 0 {
			break
		}
		valueLength := -1
		switch wireType {
		case protowire.VarintType:
			numbers[field], valueLength = protowire.ConsumeVarint(message[tagLength:])
		case protowire.BytesType:
			data, valueLength = protowire.ConsumeBytes(message[tagLength:])
		}
		if valueLength < 0 {
			break
		}
		message = message[tagLength+valueLength:]
	}
	return numbers, data
}

func isWALSegment(entry os.DirEntry) bool { return filepath.Ext(entry.Name()) == ".wal" }
