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

// signedPart returns what Gitea and Forgejo sign: the JSON, even if it is sent as the only field of a form (gitea:
// services/webhook/deliver.go; forgejo: services/webhook/default.go). It is decoded while it is read, and not kept.
func signedPart(h http.Header, body io.Reader) io.Reader {
	if kind, _, err := mime.ParseMediaType(h.Get("Content-Type")); err != nil || kind != "application/x-www-form-urlencoded" {
		return body
	}
	return &formField{in: bufio.NewReader(body)}
}

// formField reads the value of a form whose only field is "payload".
type formField struct {
	in    *bufio.Reader
	begun bool
}

var errForm = errors.New("the body is no form with a payload")

func (f *formField) Read(p []byte) (n int, err error) {
	if !f.begun {
		name := []byte("payload=")
		if start, err := f.in.Peek(len(name)); !bytes.Equal(start, name) {
			return 0, errors.Join(errForm, err)
		}
		f.in.Discard(len(name)) //nolint:errcheck // it is there
		f.begun = true
	}
	for ; n < len(p); n++ {
		if p[n], err = f.next(); err != nil {
			return n, err
		}
	}
	return n, nil
}

// next decodes one byte, as url.Values.Encode wrote it.
func (f *formField) next() (byte, error) {
	c, err := f.in.ReadByte()
	switch {
	case err != nil:
		return 0, err
	case c == '&':
		return 0, errForm
	case c == '+':
		return ' ', nil
	case c != '%':
		return c, nil
	}
	var digits, value [2]byte
	if _, err := io.ReadFull(f.in, digits[:]); err != nil {
		return 0, errors.Join(errForm, err)
	}
	if _, err := hex.Decode(value[:], digits[:]); err != nil {
		return 0, errForm
	}
	return value[0], nil
}
