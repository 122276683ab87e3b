package webhook

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"mime"
	"net/http"
)

// signedPayload returns the part of the body that Gitea and Forgejo sign. They sign the JSON payload even when it is
// sent as the only field of a form (gitea: services/webhook/deliver.go; forgejo: services/webhook/default.go). The form
// is decoded as a stream and is not buffered.
func signedPayload(h http.Header, body io.Reader) io.Reader {
	if mediaType, _, err := mime.ParseMediaType(h.Get("Content-Type")); err != nil || mediaType != "application/x-www-form-urlencoded" {
		return body
	}
	return &formPayloadReader{reader: bufio.NewReader(body)}
}

// formPayloadReader reads the value of a form whose only field is "payload".
type formPayloadReader struct {
	reader         *bufio.Reader
	prefixConsumed bool
}

var errInvalidForm = errors.New("request body is not a form with a single payload field")

func (f *formPayloadReader) Read(p []byte) (n int, err error) {
	if !f.prefixConsumed {
		prefix := []byte("payload=")
		if start, err := f.reader.Peek(len(prefix)); !bytes.Equal(start, prefix) {
			return 0, errors.Join(errInvalidForm, err)
		}
		f.reader.Discard(len(prefix)) //nolint:errcheck // Peek has already buffered these bytes.
		f.prefixConsumed = true
	}
	for ; n < len(p); n++ {
		if p[n], err = f.decodeByte(); err != nil {
			return n, err
		}
	}
	return n, nil
}

// decodeByte decodes the next byte of a value that was encoded by url.Values.Encode.
func (f *formPayloadReader) decodeByte() (byte, error) {
	c, err := f.reader.ReadByte()
	switch {
	case err != nil:
		return 0, err
	case c == '&':
		return 0, errInvalidForm
	case c == '+':
		return ' ', nil
	case c != '%':
		return c, nil
	}
	var digits, value [2]byte
	if _, err := io.ReadFull(f.reader, digits[:]); err != nil {
		return 0, errors.Join(errInvalidForm, err)
	}
	if _, err := hex.Decode(value[:], digits[:]); err != nil {
		return 0, errInvalidForm
	}
	return value[0], nil
}
