package archive

import (
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/klauspost/compress/zstd"
)

const (
	// headBytes is the size of a tar header, which is enough to recognize any format.
	headBytes = 512
	// maxLayers covers an encrypted, compressed file that was compressed again on its way.
	maxLayers = 3
	// maxWindowBytes admits what the zstd program writes at any level, unless it is given --long or --ultra.
	maxWindowBytes = 8 << 20

	extractAdvice = "if the archive holds a snapshot of etcd, extract that with `tar -xf`, and pass it"
)

// isTar recognizes the POSIX and the GNU format.
func isTar(head []byte) bool {
	const magicOffset = 257
	return len(head) == headBytes && bytes.HasPrefix(head[magicOffset:], []byte("ustar"))
}

// openLayer returns the content of an encrypted or compressed stream that starts with head, or nil for any other stream.
func openLayer(r io.Reader, head []byte, identities []age.Identity) (io.ReadCloser, error) {
	hasPrefix := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	switch {
	case hasPrefix(armor.Header):
		return io.NopCloser(armor.NewReader(r)), nil
	case hasPrefix("age-encryption.org/") && !hasPrefix("age-encryption.org/v1\n-> scrypt "):
		plaintext, err := decrypt(r, identities)
		return io.NopCloser(plaintext), err
	case hasPrefix("\x28\xb5\x2f\xfd"), hasPrefix("\x50\x2a\x4d\x18"): // RFC 8878, section 3.1; pzstd starts with a skippable frame.
		decompressor, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindowBytes))
		if err != nil {
			return nil, err
		}
		return decompressor.IOReadCloser(), nil
	case hasPrefix("\x1f\x8b"): // RFC 1952, section 2.3.1
		return gzip.NewReader(r)
	case hasPrefix("BZh"):
		return io.NopCloser(bzip2.NewReader(r)), nil
	default:
		return nil, nil
	}
}

func decrypt(r io.Reader, identities []age.Identity) (io.Reader, error) {
	if len(identities) == 0 {
		return nil, ErrEncrypted
	}
	plaintext, err := age.Decrypt(r, identities...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, fmt.Errorf("%w to other recipients", ErrEncrypted)
	}
	return plaintext, err
}
