package attack

import (
	"bytes"
	"compress/gzip"
	"math/rand/v2"
)

// noise is what cannot be compressed, always the same.
func noise(n int) []byte {
	source := rand.NewChaCha8([32]byte{})
	b := make([]byte, n)
	_, _ = source.Read(b)
	return b
}

// gzipZeros is a gzip stream of so many MiB of zeros.
func gzipZeros(mebibytes int) []byte {
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	for range mebibytes {
		_, _ = z.Write(make([]byte, 1<<20))
	}
	_ = z.Close()
	return b.Bytes()
}
