package remote

import (
	"io"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// meter counts the bytes of a connection, and ends a response that is too large.
type meter struct {
	from           io.Reader
	sent, received int64
	left           int64 // bytes that may still come
	bound          limit.Error
}

func (o Options) listBound() limit.Error {
	return limit.Error{What: "bytes in the list of refs", Limit: o.ListBytes}
}

func (o Options) packBound() limit.Error {
	return limit.Error{What: "bytes downloaded", Limit: o.PackBytes}
}

// allow sets the limit of the next response.
func (m *meter) allow(bound limit.Error) { m.left, m.bound = bound.Limit, bound }

func (m *meter) Read(p []byte) (n int, err error) {
	if m.left >= 0 {
		n, err = m.from.Read(p[:min(int64(len(p))-1, m.left)+1]) // one byte more than allowed, to notice that there are more
		m.received += int64(n)
		m.left -= int64(n)
	}
	if m.left < 0 {
		return 0, new(m.bound)
	}
	return n, err
}
