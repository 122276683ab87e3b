package pack

import (
	"context"
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// stream reads a pack as it arrives, copies it to a file and tracks the exact offset. It implements io.ByteReader so
// that the decompressor does not read ahead into the next object.
type stream struct {
	ctx           context.Context
	src           io.Reader
	dst           *os.File
	maxBytes      int64
	receivedBytes int64

	buf []byte
	// next and end delimit the unread part of buf.
	next, end int
	// err is the error to return once buf is exhausted.
	err error

	// hashed is the number of bytes in buf that have been added to sum and crc.
	hashed int
	sum    hash.Hash
	crc    uint32
}

func newStream(ctx context.Context, dst *os.File, src io.Reader, maxBytes int64) *stream {
	return &stream{ctx: ctx, src: src, dst: dst, maxBytes: maxBytes, buf: make([]byte, 64<<10), sum: sha1.New()}
}

// readPackHeader reads the header of the pack and returns the declared number of objects.
func (s *stream) readPackHeader() (uint32, error) {
	var header [12]byte
	if _, err := io.ReadFull(s, header[:]); err != nil {
		if s.receivedBytes == 0 && s.err == io.EOF {
			return 0, errors.New("server sent no pack")
		}
		return 0, s.wrapError(0, err)
	}
	if string(header[:4]) != "PACK" {
		return 0, newCorruptError("invalid signature %q", header[:4])
	}
	// Version 3 has never been used in practice, and go-git cannot read it.
	if version := binary.BigEndian.Uint32(header[4:]); version != 2 {
		return 0, newCorruptError("unsupported version %d, expected 2", version)
	}
	return binary.BigEndian.Uint32(header[8:]), nil
}

// readTrailer reads and verifies the checksum at the end of the pack, and checks that no data follows it.
func (s *stream) readTrailer() (plumbing.Hash, error) {
	s.updateChecksums()
	var want, got plumbing.Hash
	s.sum.Sum(want[:0])
	offset := s.offset()
	if _, err := io.ReadFull(s, got[:]); err != nil {
		return got, s.wrapError(offset, err)
	}
	if want != got {
		return got, newCorruptError("checksum mismatch")
	}
	if _, err := s.ReadByte(); err == nil {
		return got, newCorruptError("trailing data after %d bytes", s.offset()-1)
	} else if err != io.EOF {
		return got, err
	}
	return got, nil
}

func (s *stream) offset() int64 { return s.receivedBytes - int64(s.end-s.next) }

// takeCRC returns the CRC of the bytes read since the previous call.
func (s *stream) takeCRC() uint32 {
	s.updateChecksums()
	crc := s.crc
	s.crc = 0
	return crc
}

func (s *stream) updateChecksums() {
	part := s.buf[s.hashed:s.next]
	s.sum.Write(part)
	s.crc = crc32.Update(s.crc, crc32.IEEETable, part)
	s.hashed = s.next
}

func (s *stream) ReadByte() (byte, error) {
	if s.next == s.end && !s.fill() {
		return 0, s.err
	}
	s.next++
	return s.buf[s.next-1], nil
}

func (s *stream) Read(p []byte) (int, error) {
	if s.next == s.end && !s.fill() {
		return 0, s.err
	}
	n := copy(p, s.buf[s.next:s.end])
	s.next += n
	return n, nil
}

// fill refills the buffer and reports whether any bytes are available.
func (s *stream) fill() bool {
	s.updateChecksums()
	s.next = 0
	s.end = 0
	s.hashed = 0
	if s.err == nil {
		s.err = s.ctx.Err()
	}
	for range 100 {
		if s.err != nil {
			return false
		}
		// Read one byte more than allowed in order to detect an oversized pack.
		room := min(int64(len(s.buf)-1), max(s.maxBytes-s.receivedBytes, 0)) + 1
		var n int
		n, s.err = s.src.Read(s.buf[:room])
		if n > 0 {
			return s.storeBuffer(n)
		}
	}
	s.err = io.ErrNoProgress
	return false
}

// storeBuffer writes the first n bytes of the buffer to the file and reports whether it succeeded. On failure, it sets
// s.err.
func (s *stream) storeBuffer(n int) bool {
	if int64(n) > s.maxBytes-s.receivedBytes {
		s.err = &limit.Error{What: "bytes downloaded", Limit: s.maxBytes}
		return false
	}
	if _, err := s.dst.WriteAt(s.buf[:n], s.receivedBytes); err != nil {
		s.err = fmt.Errorf("write pack: %w", err)
		return false
	}
	s.receivedBytes += int64(n)
	s.end = n
	return true
}

// wrapError classifies a failure to receive the object at offset as a read error, a truncated pack or an invalid
// object.
func (s *stream) wrapError(offset int64, err error) error {
	hasReadError := s.err != nil && s.err != io.EOF
	if hasReadError && errors.Is(err, s.err) {
		return s.err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return newCorruptError("truncated after %d bytes", s.receivedBytes)
	}
	return wrapObjectError(s.ctx, offset, err)
}

// wrapObjectError reports the object at offset as corrupt, unless the context is done or a limit was exceeded.
func wrapObjectError(ctx context.Context, offset int64, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.As(err, new(*limit.Error)) {
		return err
	}
	return newCorruptError("object at offset %d: %w", offset, err)
}
