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

// pktReader reads pkt-lines, the framing of the Git protocol (gitprotocol-common). go-git's scanner is not used because
// it rejects the delimiter and response-end packets of version 2, and does not distinguish a flush packet from an empty
// line.
type pktReader struct {
	r         *bufio.Reader
	lengthBuf [4]byte
	line      []byte
}

type pktKind int

const (
	pktLine        pktKind = iota
	pktFlush               // 0000
	pktDelim               // 0001
	pktResponseEnd         // 0002
)

// maxPktBytes is the maximum size of a pkt-line, including its length prefix. Git never sends a larger one.
const maxPktBytes = 65520

// errIncompleteResponse indicates that the connection was closed in the middle of a response.
var errIncompleteResponse = errors.New("server closed the connection before the response was complete")

func newPktReader(r io.Reader) *pktReader { return &pktReader{r: bufio.NewReader(r)} }

// readPacket returns the next pkt-line. The data is valid until the next call. An ERR packet is returned as an error.
func (r *pktReader) readPacket() (pktKind, []byte, error) {
	if _, err := io.ReadFull(r.r, r.lengthBuf[:]); err != nil {
		return 0, nil, wrapReadError(err)
	}
	n, err := strconv.ParseUint(string(r.lengthBuf[:]), 16, 16)
	switch {
	case err != nil:
		return 0, nil, newProtocolError("expected a packet length, got %q", r.lengthBuf[:])
	case n < 3:
		return []pktKind{pktFlush, pktDelim, pktResponseEnd}[n], nil, nil //nolint:gosec // The length is unsigned and below 3.
	case n == 3 || n > maxPktBytes:
		return 0, nil, newProtocolError("invalid packet length %d", n)
	}
	size := int(n) - len(r.lengthBuf)
	r.line = slices.Grow(r.line[:0], size)[:size]
	if _, err := io.ReadFull(r.r, r.line); err != nil {
		return 0, nil, wrapReadError(err)
	}
	if text, ok := bytes.CutPrefix(r.line, []byte("ERR ")); ok {
		return 0, nil, newRemoteError(string(text))
	}
	return pktLine, r.line, nil
}

// readLine is like readPacket but strips the optional trailing newline.
func (r *pktReader) readLine() (pktKind, []byte, error) {
	kind, line, err := r.readPacket()
	return kind, bytes.TrimSuffix(line, []byte("\n")), err
}

func wrapReadError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errIncompleteResponse
	}
	return fmt.Errorf("read response: %w", err)
}

func newProtocolError(format string, args ...any) error {
	return fmt.Errorf("invalid Git protocol response: "+format, args...)
}

// newRemoteError returns an error that carries a sanitized message from the server.
func newRemoteError(text string) error {
	return fmt.Errorf("remote error: %s", sanitize.Message(text, 500))
}
