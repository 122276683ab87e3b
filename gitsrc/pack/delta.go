package pack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// deltaHeaderBuffer is a writer that keeps just enough of a delta to decode its two sizes.
type deltaHeaderBuffer struct{ bytes []byte }

func (d *deltaHeaderBuffer) Write(p []byte) (int, error) {
	room := 2*binary.MaxVarintLen64 - len(d.bytes)
	d.bytes = append(d.bytes, p[:min(room, len(p))]...)
	return len(p), nil
}

// maxSizeVarintBytes is the maximum length of an encoded size. Nine 7-bit groups fill a positive int64, and go-git
// reads no more than that.
const maxSizeVarintBytes = 9

// parseDeltaHeader returns the base size and result size of a delta, and its instructions.
func parseDeltaHeader(delta []byte) (base, result int64, ops []byte, err error) {
	b, n := binary.Uvarint(delta)
	if n <= 0 || n > maxSizeVarintBytes {
		return 0, 0, nil, errors.New("delta has an invalid base size")
	}
	r, m := binary.Uvarint(delta[n:])
	if m <= 0 || m > maxSizeVarintBytes {
		return 0, 0, nil, errors.New("delta has an invalid result size")
	}
	return int64(b), int64(r), delta[n+m:], nil
}

// minDeltaBytes is the size of the smallest delta that Git accepts.
const minDeltaBytes = 4

// parseDelta checks that a delta matches the size of base, and returns its result size and instructions.
func parseDelta(delta, base []byte) (size int64, ops []byte, err error) {
	if len(delta) < minDeltaBytes {
		return 0, nil, fmt.Errorf("delta of %d bytes is too short", len(delta))
	}
	if len(base) == 0 {
		// Git never creates such deltas, and go-git cannot read them.
		return 0, nil, errors.New("delta has an empty base")
	}
	baseSize, size, ops, err := parseDeltaHeader(delta)
	if err != nil {
		return 0, nil, err
	}
	if baseSize != int64(len(base)) {
		return 0, nil, fmt.Errorf("delta expects a base of %d bytes, got %d", baseSize, len(base))
	}
	return size, ops, nil
}

// applyDelta applies delta instructions to base and writes the result to w. It never writes more than size bytes.
func applyDelta(w io.Writer, base, ops []byte, size int64) error {
	for len(ops) > 0 {
		chunk, rest, err := decodeDeltaOp(base, ops)
		if err != nil {
			return err
		}
		if size -= int64(len(chunk)); size < 0 {
			return errors.New("delta result exceeds its declared size")
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
		ops = rest
	}
	if size > 0 {
		return errors.New("delta result is shorter than its declared size")
	}
	return nil
}

// decodeDeltaOp decodes the first instruction, which either copies a range of base or inserts literal data. It returns
// the resulting bytes and the remaining instructions.
func decodeDeltaOp(base, ops []byte) (chunk, rest []byte, err error) {
	op, ops := ops[0], ops[1:]
	if op == 0 {
		return nil, nil, errors.New("delta has an unknown instruction")
	}
	if op&0x80 == 0 {
		if int(op) > len(ops) {
			return nil, nil, errors.New("delta has a truncated instruction")
		}
		return ops[:op], ops[op:], nil
	}
	// A copy instruction has up to four offset bytes followed by up to three size bytes.
	var args uint64
	for i := range 7 {
		if op>>i&1 == 0 {
			continue
		}
		if len(ops) == 0 {
			return nil, nil, errors.New("delta has a truncated instruction")
		}
		args |= uint64(ops[0]) << (8 * i)
		ops = ops[1:]
	}
	offset := args & 0xffffffff
	n := args >> 32
	if n == 0 {
		n = 0x10000
	}
	if offset+n > uint64(len(base)) {
		return nil, nil, fmt.Errorf("delta copies bytes %d to %d from a base of %d bytes", offset, offset+n, len(base))
	}
	return base[offset : offset+n], ops, nil
}
