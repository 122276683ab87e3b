package pack

import (
	"sort"

	"github.com/go-git/go-git/v5/plumbing"
)

// object is the in-memory record of a pack entry. A pack can have hundreds of thousands of entries, so the record is
// small and contains no pointers for the garbage collector to scan.
type object struct {
	// offset is the position of the entry in the pack.
	offset int64
	hash   plumbing.Hash
	// crc is the CRC-32 of the raw entry.
	crc uint32
	// base is the index of the base of an offset delta, or noBase.
	base int32
	// weight is the number of objects derived from this one, including itself.
	weight int32
	// kind is the object type. Once a delta is resolved, it is the type of the result.
	kind plumbing.ObjectType
	// resolved is true for a delta whose hash has been computed.
	resolved bool
}

// noBase is the value of object.base for objects that are not offset deltas.
const noBase = -1

// refDeltaEntry is a delta that identifies its base by hash.
type refDeltaEntry struct {
	base  plumbing.Hash
	delta int32
}

// objectTable holds objects in pack order. It grows in chunks, because growing by copying would temporarily double its
// memory, and preallocating the declared count would reserve memory for objects that may never arrive.
type objectTable struct {
	chunks []*[objectsPerChunk]object
	n      int
}

const objectsPerChunk = 1 << 10

func (t *objectTable) add(o object) {
	if t.n == len(t.chunks)*objectsPerChunk {
		t.chunks = append(t.chunks, new([objectsPerChunk]object))
	}
	t.n++
	*t.at(int32(t.n - 1)) = o
}

func (t *objectTable) at(i int32) *object {
	return &t.chunks[uint32(i)/objectsPerChunk][uint32(i)%objectsPerChunk] //nolint:gosec // An index is not negative.
}

func (t *objectTable) findByOffset(offset int64) (int32, bool) {
	i := int32(sort.Search(t.n, func(i int) bool { return t.at(int32(i)).offset >= offset }))
	return i, int(i) < t.n && t.at(i).offset == offset
}
