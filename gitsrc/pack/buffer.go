package pack

import (
	"fmt"
	"io"
	"os"
)

// basePool tracks the memory used by delta bases and reuses large buffers. The garbage collector would free them only
// after the same amount had been allocated again.
type basePool struct {
	usedBytes int
	spare     [2][]byte
}

const minPooledBytes = 256 << 10

// get returns an empty, non-nil buffer with a capacity of at least size bytes.
func (b *basePool) get(size int64) []byte {
	if size < minPooledBytes {
		return make([]byte, 0, size)
	}
	for i, s := range b.spare {
		if int64(cap(s)) >= size {
			b.spare[i] = nil
			return s[:0]
		}
	}
	// Leave headroom so that the buffer also fits a slightly larger version of the same file.
	return make([]byte, 0, size+size/8)
}

func (b *basePool) put(s []byte) {
	smallest := &b.spare[0]
	if cap(b.spare[1]) < cap(*smallest) {
		smallest = &b.spare[1]
	}
	if cap(s) >= minPooledBytes && cap(s) > cap(*smallest) {
		*smallest = s
	}
}

// fileReader reads a pack file from an arbitrary offset.
type fileReader struct {
	f      *os.File
	offset int64
	// err is the last I/O error. It is tracked separately because it does not indicate a corrupt object.
	err error
}

func (r *fileReader) Read(p []byte) (int, error) {
	n, err := r.f.ReadAt(p, r.offset)
	r.offset += int64(n)
	if n > 0 {
		return n, nil
	}
	if err == io.EOF {
		// The file was truncated after it was written.
		err = io.ErrUnexpectedEOF
	}
	r.err = fmt.Errorf("reread pack: %w", err)
	return 0, r.err
}

// seekObject positions the reader at object i and reads its header.
func (r *resolver) seekObject(i int32) (entryHeader, error) {
	offset := r.objects.at(i).offset
	buffered := int64(r.reader.Buffered())
	if ahead := offset - (r.file.offset - buffered); ahead >= 0 && ahead < buffered {
		// Discard cannot fail because the bytes are buffered.
		_, _ = r.reader.Discard(int(ahead))
	} else {
		r.file.offset = offset
		r.reader.Reset(r.file)
	}
	return readEntryHeader(r.reader)
}
