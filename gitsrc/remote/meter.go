package remote

import (
	"io"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// meter counts the bytes transferred and fails reads once a response exceeds its limit.
type meter struct {
	reader         io.Reader
	sent, received int64
	// remaining is the number of bytes that may still be read.
	remaining int64
	limitErr  limit.Error
}

func (o Options) refListLimit() limit.Error {
	return limit.Error{What: "bytes in the list of refs", Limit: o.MaxRefListBytes}
}

func (o Options) packLimit() limit.Error {
	return limit.Error{What: "bytes downloaded", Limit: o.MaxPackBytes}
}

// setLimit sets the size limit for the next response.
func (m *meter) setLimit(maxSize limit.Error) {
	m.remaining = maxSize.Limit
	m.limitErr = maxSize
}

func (m *meter) Read(p []byte) (n int, err error) {
	if m.remaining >= 0 {
		// Read one byte more than allowed in order to detect an oversized response.
		n, err = m.reader.Read(p[:min(int64(len(p))-1, m.remaining)+1])
		m.received += int64(n)
		m.remaining -= int64(n)
	}
	if m.remaining < 0 {
		return 0, new(m.limitErr)
	}
	return n, err
}
