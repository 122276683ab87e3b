package pack

import (
	"bufio"
	"crypto/sha1"
	"encoding/binary"
	"io"
)

// WriteIndex writes a version 2 index of the pack that is byte-for-byte identical to the output of git index-pack.
func (p *Pack) WriteIndex(w io.Writer) error {
	return p.writeIndex(w, 1<<31)
}

// writeIndex writes the index. Offsets of at least minLargeOffset go into a separate table, because the main table has
// only 31 bits per entry.
func (p *Pack) writeIndex(w io.Writer, minLargeOffset int64) error {
	out := bufio.NewWriterSize(w, 32<<10)
	sum := sha1.New()
	write := func(b []byte) {
		sum.Write(b)
		// Flush returns the first error.
		_, _ = out.Write(b)
	}
	var word [4]byte
	writeUint32 := func(n uint32) {
		binary.BigEndian.PutUint32(word[:], n)
		write(word[:])
	}
	write([]byte("\xfftOc"))
	writeUint32(2)
	n := 0
	// Write the fan-out table: for each byte value, the number of hashes whose first byte is at most that value.
	for first := range 256 {
		for n < len(p.hashOrder) && int(p.objects.at(p.hashOrder[n]).hash[0]) <= first {
			n++
		}
		writeUint32(uint32(n))
	}
	for _, i := range p.hashOrder {
		write(p.objects.at(i).hash[:])
	}
	for _, i := range p.hashOrder {
		writeUint32(p.objects.at(i).crc)
	}
	var largeOffsets []int64
	for _, i := range p.hashOrder {
		offset := p.objects.at(i).offset
		if offset < minLargeOffset {
			writeUint32(uint32(offset)) //nolint:gosec // The offset is below 2^31.
			continue
		}
		writeUint32(1<<31 | uint32(len(largeOffsets))) //nolint:gosec // Object indexes fit into 31 bits.
		largeOffsets = append(largeOffsets, offset)
	}
	for _, offset := range largeOffsets {
		writeUint32(uint32(offset >> 32)) //nolint:gosec // This is the high half.
		writeUint32(uint32(offset))       //nolint:gosec // This is the low half.
	}
	write(p.Hash[:])
	write(sum.Sum(nil))
	return out.Flush()
}
