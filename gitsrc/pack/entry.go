package pack

import (
	"compress/flate"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/go-git/go-git/v5/plumbing"
)

// entryHeader is the header of an object in a pack.
type entryHeader struct {
	kind plumbing.ObjectType
	// size is the inflated size of the object or delta in bytes.
	size int64
	// baseDistance is the distance in bytes from an offset delta back to its base.
	baseDistance int64
	// base is the hash of the base of a ref delta.
	base plumbing.Hash
}

func readEntryHeader(r flate.Reader) (entryHeader, error) {
	c, err := r.ReadByte()
	if err != nil {
		return entryHeader{}, err
	}
	h := entryHeader{kind: plumbing.ObjectType(c >> 4 & 7), size: int64(c & 15)}
	for shift := 4; c&0x80 != 0; shift += 7 {
		if c, err = r.ReadByte(); err != nil {
			return h, err
		}
		if shift > 56 || shift == 56 && c&0x7f != 0 {
			return h, errors.New("object size overflows")
		}
		h.size |= int64(c&0x7f) << shift
	}
	switch h.kind {
	case plumbing.CommitObject, plumbing.TreeObject, plumbing.BlobObject, plumbing.TagObject:
	case plumbing.OFSDeltaObject:
		h.baseDistance, err = readBaseDistance(r)
	case plumbing.REFDeltaObject:
		_, err = io.ReadFull(r, h.base[:])
	default:
		err = fmt.Errorf("unknown object type %d", h.kind)
	}
	return h, err
}

// readBaseDistance reads the base distance of an offset delta. The encoding is big-endian, and one is added for every
// continuation byte so that each number has a unique representation.
func readBaseDistance(r io.ByteReader) (int64, error) {
	var distance int64
	for {
		c, err := r.ReadByte()
		if err != nil {
			return 0, err
		}
		distance |= int64(c & 0x7f)
		if c&0x80 == 0 {
			return distance, nil
		}
		if distance >= math.MaxInt64>>7 {
			return 0, errors.New("base offset overflows")
		}
		distance = (distance + 1) << 7
	}
}

// inflater decompresses objects sequentially, reusing its buffers.
type inflater struct {
	ctx context.Context
	z   io.ReadCloser
	buf []byte
}

// inflate decompresses one zlib stream from r to w and verifies that it yields exactly size bytes. It does not read
// past the end of the stream.
func (in *inflater) inflate(w io.Writer, r flate.Reader, size int64) error {
	if err := in.reset(r); err != nil {
		return err
	}
	for {
		if err := in.ctx.Err(); err != nil {
			return err
		}
		n, err := in.z.Read(in.buf)
		if size -= int64(n); size < 0 {
			return errors.New("inflated data exceeds its declared size")
		}
		if _, err := w.Write(in.buf[:n]); err != nil {
			return err
		}
		if err == io.EOF && size > 0 {
			return errors.New("inflated data is shorter than its declared size")
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (in *inflater) reset(r flate.Reader) (err error) {
	if in.z == nil {
		in.buf = make([]byte, 32<<10)
		in.z, err = zlib.NewReader(r)
		return err
	}
	return in.z.(zlib.Resetter).Reset(r, nil)
}
