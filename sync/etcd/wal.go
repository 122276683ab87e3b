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

// This file reads the identity of a member from its write-ahead log. etcd's own reader, in server/storage/wal, would
// add the whole server to perch's dependencies.

// walMetadata identifies the member that has written a WAL (etcdserverpb.Metadata).
type walMetadata struct{ NodeID, ClusterID uint64 }

const (
	// walHeaderBytes covers the first two records of a segment, which are a checksum and the metadata (wal.go, Create and cut).
	walHeaderBytes  = 512
	walMetadataType = 1
)

// readWALMetadata reads the metadata of the first segment in a directory. Every segment repeats it.
func readWALMetadata(dir string) (walMetadata, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return walMetadata{}, err
	}
	i := slices.IndexFunc(entries, isWALSegment)
	if i < 0 {
		return walMetadata{}, fmt.Errorf("there is no WAL in %s", dir)
	}
	file, err := os.Open(filepath.Join(dir, entries[i].Name()))
	if err != nil {
		return walMetadata{}, err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	header, err := io.ReadAll(io.LimitReader(file, walHeaderBytes))
	if err != nil {
		return walMetadata{}, err
	}
	// A frame starts with the length of its record in the lower 56 bits, and is padded to eight bytes (encoder.go).
	for len(header) >= 8 {
		length := binary.LittleEndian.Uint64(header) & (1<<56 - 1)
		padded := (length + 7) &^ 7
		header = header[8:]
		if padded > uint64(len(header)) {
			break
		}
		// The fields of walpb.Record are the type, a checksum and the data.
		if numbers, data := decodeFields(header[:length]); numbers[1] == walMetadataType {
			ids, _ := decodeFields(data)
			return walMetadata{NodeID: ids[1], ClusterID: ids[2]}, nil
		}
		header = header[padded:]
	}
	return walMetadata{}, fmt.Errorf("%s does not start with the metadata of a WAL", file.Name())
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
