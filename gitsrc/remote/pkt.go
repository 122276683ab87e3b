package remote

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// pktReader reads pkt-lines, the frames of Git's protocol (gitprotocol-common). go-git's scanner takes the frames that
// version 2 adds, delimiter and end of response, for mistakes, and does not tell a flush from an empty line.
type pktReader struct {
	r    *bufio.Reader
	head [4]byte
	line []byte
}

type pktKind int

const (
	pktLine  pktKind = iota
	pktFlush         // 0000
	pktDelim         // 0001
	pktEnd           // 0002
)

// maxPkt is the largest pkt-line, its length included; git itself sends no larger one.
const maxPkt = 65520

// errClosed says that a response was incomplete.
var errClosed = errors.New("the server closed the connection before its answer was complete")

func newPktReader(r io.Reader) *pktReader { return &pktReader{r: bufio.NewReader(r)} }

// next returns the next pkt-line; the bytes are good until the one after. What the server reports with ERR is an error.
func (r *pktReader) next() (pktKind, []byte, error) {
	if _, err := io.ReadFull(r.r, r.head[:]); err != nil {
		return 0, nil, ended(err)
	}
	n, err := strconv.ParseUint(string(r.head[:]), 16, 16)
	switch {
	case err != nil:
		return 0, nil, garbage("where a length should be there is %q", r.head[:])
	case n < 3:
		return []pktKind{pktFlush, pktDelim, pktEnd}[n], nil, nil
	case n == 3 || n > maxPkt:
		return 0, nil, garbage("it announces a line of %d bytes", n)
	}
	size := int(n) - len(r.head)
	r.line = slices.Grow(r.line[:0], size)[:size]
	if _, err := io.ReadFull(r.r, r.line); err != nil {
		return 0, nil, ended(err)
	}
	if text, is := bytes.CutPrefix(r.line, []byte("ERR ")); is {
		return 0, nil, said(string(text))
	}
	return pktLine, r.line, nil
}

// text is next without the line end that text lines may have.
func (r *pktReader) text() (pktKind, []byte, error) {
	kind, line, err := r.next()
	return kind, bytes.TrimSuffix(line, []byte("\n")), err
}

func ended(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errClosed
	}
	return fmt.Errorf("read the server's answer: %w", err)
}

func garbage(format string, args ...any) error {
	return fmt.Errorf("the server sent what is not Git's protocol: "+format, args...)
}

// said returns an error in the server's own words.
func said(text string) error {
	return fmt.Errorf("the server says: %s", sanitize.Message(text, 500))
}
