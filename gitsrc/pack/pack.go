// Package pack validates and indexes untrusted Git packs within limits on memory, time and disk space.
//
// Each object is inflated as it arrives, so an oversized or malformed object aborts the transfer as early as possible.
// At most 48 bytes per object stay in memory, and an object is held in full only if it is the base of a delta. The
// format is specified in gitformat-pack(5).
package pack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// Limits restricts the size of a pack. A zero limit allows nothing.
type Limits struct {
	// MaxBytes is the maximum size of the pack.
	MaxBytes int64
	// MaxObjects is the maximum number of objects in the pack.
	MaxObjects int64
	// MaxObjectBytes is the maximum inflated size of an object, and also of all the deltas in its chain combined.
	MaxObjectBytes int64
	// MaxReadBlobBytes, if not zero, is the size of the largest blob that the caller will read. Larger blobs are never held
	// in memory, so they may have up to MaxBytes instead of MaxObjectBytes.
	MaxReadBlobBytes int64
	// MaxInflatedBytes is the maximum total inflated size of all objects and deltas, which limits processing time. Data
	// that is inflated repeatedly counts each time.
	MaxInflatedBytes int64
	// MaxDeltaDepth is the maximum length of a delta chain.
	MaxDeltaDepth int

	// Progress, if set, is called with the number of objects received, before each object and once at the end.
	Progress func(received, total int) `json:"-"`
}

// Pack is a validated pack: all of its objects can be reconstructed, and there are no duplicates.
type Pack struct {
	// Hash is the checksum of the pack, which also determines its file name.
	Hash    plumbing.Hash
	Objects int

	limits    Limits
	objects   objectTable
	refDeltas []refDeltaEntry
	// numDeltas is the number of objects that are stored as deltas.
	numDeltas int
	// inflatedBytes is the number of bytes inflated so far.
	inflatedBytes int64
	hashOrder     []int32
}

// Receive copies a pack from r to the empty file f and validates its checksum, its objects and its deltas, whose bases
// must be in the same pack. The reader must return EOF at the end of the pack and must unblock when ctx is done.
//
// Receive returns a *limit.Error if the pack exceeds a limit, and ErrCorrupt if it is invalid. Errors from r, f and ctx
// are passed through.
func Receive(ctx context.Context, f *os.File, r io.Reader, limits Limits) (*Pack, error) {
	p := &Pack{limits: limits}
	if err := p.receive(newStream(ctx, f, r, limits.MaxBytes)); err != nil {
		return nil, err
	}
	if err := p.resolveDeltas(ctx, f); err != nil {
		return nil, err
	}
	if err := p.sortByHash(); err != nil {
		return nil, err
	}
	return p, nil
}

// Commits returns the hashes of the commits in the pack.
func (p *Pack) Commits() (hashes []plumbing.Hash) {
	for i := range int32(p.objects.n) {
		if o := p.objects.at(i); o.kind == plumbing.CommitObject {
			hashes = append(hashes, o.hash)
		}
	}
	return hashes
}

// receive reads and validates the pack as it arrives.
func (p *Pack) receive(s *stream) error {
	count, err := s.readPackHeader()
	if err != nil {
		return err
	}
	if maxObjects := min(p.limits.MaxObjects, math.MaxInt32); int64(count) > maxObjects {
		return &limit.Error{What: "objects in a pack", Limit: maxObjects}
	}
	hash := newObjectHasher()
	in := inflater{ctx: s.ctx}
	for received := range count {
		if p.limits.Progress != nil {
			p.limits.Progress(int(received), int(count))
		}
		offset := s.offset()
		if err := p.receiveObject(s, &in, hash); err != nil {
			return s.wrapError(offset, err)
		}
	}
	if p.limits.Progress != nil && count > 0 {
		p.limits.Progress(int(count), int(count))
	}
	p.Hash, err = s.readTrailer()
	p.Objects = p.objects.n
	return err
}

// receiveObject validates an object as far as possible without its base, and records its offset.
func (p *Pack) receiveObject(s *stream, in *inflater, hash *objectHasher) error {
	o := object{offset: s.offset(), base: noBase, weight: 1}
	s.takeCRC()
	head, err := readEntryHeader(s)
	if err != nil {
		return err
	}
	o.kind = head.kind
	if err := p.reserveObject(head.size, head.kind == plumbing.BlobObject); err != nil {
		return err
	}
	switch head.kind {
	case plumbing.OFSDeltaObject:
		base, found := p.objects.findByOffset(o.offset - head.baseDistance)
		if !found {
			return fmt.Errorf("base offset %d bytes back is not the start of an object", head.baseDistance)
		}
		o.base = base
		err = p.receiveDelta(s, in, head.size)
	case plumbing.REFDeltaObject:
		p.refDeltas = append(p.refDeltas, refDeltaEntry{head.base, int32(p.objects.n)}) //nolint:gosec // Object indexes fit into 31 bits.
		err = p.receiveDelta(s, in, head.size)
	default:
		hash.start(head.kind, head.size)
		if err := in.inflate(hash, s, head.size); err != nil {
			return err
		}
		o.hash, err = hash.sum()
	}
	if err != nil {
		return err
	}
	o.crc = s.takeCRC()
	p.objects.add(o)
	return nil
}

func (p *Pack) receiveDelta(s *stream, in *inflater, size int64) error {
	var start deltaHeaderBuffer
	if err := in.inflate(&start, s, size); err != nil {
		return err
	}
	_, result, _, err := parseDeltaHeader(start.bytes)
	if err != nil {
		return err
	}
	p.numDeltas++
	return p.reserveObject(result, true) // The type is checked when the delta is resolved.
}

// reserveObject checks the size of an object against the limits before it is inflated.
func (p *Pack) reserveObject(size int64, isBlob bool) error {
	maxBytes := p.limits.MaxObjectBytes
	if p.isNeverRead(size, isBlob) {
		maxBytes = max(maxBytes, p.limits.MaxBytes)
	}
	if size > maxBytes {
		return newObjectSizeError(maxBytes)
	}
	return p.reserveInflatedBytes(size)
}

func (p *Pack) isNeverRead(size int64, isBlob bool) bool {
	return isBlob && p.limits.MaxReadBlobBytes > 0 && size > p.limits.MaxReadBlobBytes
}

func newObjectSizeError(maxBytes int64) error {
	return &limit.Error{What: "bytes in one object", Limit: maxBytes}
}

// reserveInflatedBytes counts size bytes toward MaxInflatedBytes.
func (p *Pack) reserveInflatedBytes(size int64) error {
	if size > p.limits.MaxInflatedBytes-p.inflatedBytes {
		return &limit.Error{What: "inflated bytes", Limit: p.limits.MaxInflatedBytes}
	}
	p.inflatedBytes += size
	return nil
}

// sortByHash orders the objects by hash and rejects duplicates.
func (p *Pack) sortByHash() error {
	p.hashOrder = make([]int32, p.objects.n)
	for i := range p.hashOrder {
		p.hashOrder[i] = int32(i)
	}
	slices.SortFunc(p.hashOrder, func(a, b int32) int {
		return bytes.Compare(p.objects.at(a).hash[:], p.objects.at(b).hash[:])
	})
	for i := 1; i < len(p.hashOrder); i++ {
		// Reject duplicates, as git index-pack --strict does. No legitimate server sends them, and they could be used
		// to show one object to the verifier and another to a later reader.
		if hash := p.objects.at(p.hashOrder[i]).hash; hash == p.objects.at(p.hashOrder[i-1]).hash {
			return newCorruptError("object %s appears twice", hash)
		}
	}
	return nil
}

// ErrCorrupt indicates that a pack is invalid.
var ErrCorrupt = errors.New("server sent a corrupt pack")

func newCorruptError(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrCorrupt, fmt.Errorf(format, args...))
}
