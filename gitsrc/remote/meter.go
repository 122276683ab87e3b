package remote

import (
	"io"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// meter counts the bytes of a connection, and ends a response that is too large.
type meter struct {
	sent, received int64
	left           int64 // bytes that may still come
	bound          limit.Error
}

// allow sets the limit of the next response.
func (m *meter) allow(what string, bytes int64) {
	m.left, m.bound = bytes, limit.Error{What: what, Limit: bytes}
}

type metered struct {
	io.Reader
	io.Writer
	m *meter
}

func (c metered) Read(p []byte) (n int, err error) {
	if c.m.left >= 0 {
		n, err = c.Reader.Read(p[:min(int64(len(p))-1, c.m.left)+1]) // one byte more than allowed, to notice that there are more
		c.m.received += int64(n)
		c.m.left -= int64(n)
	}
	if c.m.left < 0 {
		over := c.m.bound
		return 0, &over
	}
	return n, err
}

func (c metered) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.m.sent += int64(n)
	return n, err
}
