package pack

import (
	"bytes"
	"io"
	"slices"
)

// chainLink is an object in the current delta chain. It is the base of the next link.
type chainLink struct {
	object int32
	// data is the content of the object, or nil if it was evicted.
	data []byte
	// deltaBytes is the total size of the deltas that produce the object.
	deltaBytes int64
	// maxBytes is the size of the largest object in the chain up to this one.
	maxBytes int64
	children childDeltas
}

// maxCachedBaseBytes limits the memory used to keep bases for later deltas. The current base is kept regardless of its
// size.
const maxCachedBaseBytes = 16 << 20

func (r *resolver) push(l chainLink) {
	r.chain = append(r.chain, l)
	r.bases.usedBytes += len(l.data)
	r.evict()
}

func (r *resolver) pop() {
	last := len(r.chain) - 1
	r.releaseBase(last)
	r.chain = r.chain[:last]
}

// releaseUnusedBase frees the data of the last base if no other delta needs it. The link stays in the chain because it
// may be needed to rebuild a later link from an earlier one.
func (r *resolver) releaseUnusedBase() {
	if last := len(r.chain) - 1; r.chain[last].children.isEmpty() {
		r.releaseBase(last)
	}
}

func (r *resolver) releaseBase(i int) {
	r.freeBase(r.chain[i].data)
	r.bases.usedBytes -= len(r.chain[i].data)
	r.chain[i].data = nil
}

// evict frees the bases that will be needed last until the rest fit within maxCachedBaseBytes.
func (r *resolver) evict() {
	for i := 0; i < len(r.chain)-1 && r.bases.usedBytes > maxCachedBaseBytes; i++ {
		r.releaseBase(i)
	}
}

// loadLastBase returns the content of the object at the end of the chain. If it was evicted, so were all earlier links,
// and it is rebuilt from the start. Rebuilding counts toward the inflation limit again, because a crafted pack could
// make it dominate the work.
func (r *resolver) loadLastBase() ([]byte, error) {
	last := &r.chain[len(r.chain)-1]
	if last.data != nil {
		return last.data, nil
	}
	data, err := r.readBase(r.chain[0].object)
	if err == nil {
		err = r.reserveInflatedBytes(int64(len(data)))
	}
	if err != nil {
		r.freeBase(data)
		return nil, err
	}
	for _, l := range r.chain[1:] {
		base := data
		data, err = r.rebuildObject(l.object, base)
		r.freeBase(base)
		if err != nil {
			return nil, err
		}
	}
	last.data = data
	r.bases.usedBytes += len(data)
	r.evict()
	return data, nil
}

func (r *resolver) rebuildObject(delta int32, base []byte) ([]byte, error) {
	size, ops, err := r.readDelta(delta, base)
	if err != nil {
		return nil, err
	}
	if err := r.reserveInflatedBytes(size + int64(len(r.delta))); err != nil {
		return nil, err
	}
	return r.buildObject(base, ops, size)
}

// readDelta reads a delta from the file and returns its result size and instructions, which are valid until the next
// call.
func (r *resolver) readDelta(delta int32, base []byte) (size int64, ops []byte, err error) {
	head, err := r.seekObject(delta)
	if err != nil {
		return 0, nil, err
	}
	buf := bytes.NewBuffer(slices.Grow(r.delta[:0], int(head.size)))
	if err := r.inflater.inflate(buf, r.reader, head.size); err != nil {
		return 0, nil, err
	}
	r.delta = buf.Bytes()
	return parseDelta(r.delta, base)
}

// buildObject applies a delta to its base. The object must already have been hashed, so that size is known to be
// correct.
func (r *resolver) buildObject(base, ops []byte, size int64) ([]byte, error) {
	return r.storeBase(size, func(w io.Writer) error { return applyDelta(w, base, ops, size) })
}

// readBase inflates the object at index i, which must not be a delta.
func (r *resolver) readBase(i int32) ([]byte, error) {
	head, err := r.seekObject(i)
	if err != nil {
		return nil, err
	}
	return r.storeBase(head.size, func(w io.Writer) error { return r.inflater.inflate(w, r.reader, head.size) })
}
