package remote

import (
	"bytes"
	"io"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Age makes what s keeps, its connection or its knowledge of a redirect, older.
func Age(s *Server, by time.Duration) {
	switch w := s.transport.(type) {
	case *httpTransport:
		w.discovery.discoveredAt = w.discovery.discoveredAt.Add(-by)
	case *sshTransport:
		w.conn.connectedAt = w.conn.connectedAt.Add(-by)
	}
}

// BePatient sets how long a server may take to begin or end a session, until what it returns is called.
func BePatient(d time.Duration) (undo func()) {
	was := sessionTimeout
	sessionTimeout = d
	return func() { sessionTimeout = was }
}

// ReadAdvertisement reads a server's first answer.
func ReadAdvertisement(data []byte) (version int, refs []Ref, err error) {
	g, refs, err := readAdvertisement(newPktReader(bytes.NewReader(data)), "")
	if err != nil {
		return 0, nil, err
	}
	return g.version, refs, nil
}

// ReadRefs reads a version 2 list.
func ReadRefs(data []byte) ([]Ref, error) {
	return readRefs(newPktReader(bytes.NewReader(data)), "")
}

// ReadPack reads the answer to a fetch.
func ReadPack(version int, data []byte, to io.Writer) error {
	return readPack(&advertisement{version: version}, newPktReader(bytes.NewReader(data)), to, false)
}

// Clean is clean.
func Clean(text string, limit int) string { return sanitize.Text(text, limit) }
