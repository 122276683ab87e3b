package remote

import (
	"bytes"
	"errors"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// advertisement is what a server says first: its protocol version and capabilities, and before version 2 also all its refs.
type advertisement struct {
	version      int // 2, or 0 for all that came before
	capabilities map[string]string
	shallow      bool // a version 0 server lacks the beginning of its history
}

func (g *advertisement) offers(capability string) bool {
	_, ok := g.capabilities[capability]
	return ok
}

// readAdvertisement reads a server's first response. A version 0 server's has all refs, of which those with the prefix are returned.
func readAdvertisement(r *pktReader, prefix string) (*advertisement, []Ref, error) {
	kind, line, err := r.text()
	if err != nil {
		return nil, nil, err
	}
	if bytes.HasPrefix(line, []byte("# service=")) { // HTTP alone; its flush is left out by some
		if kind, line, err = r.text(); err == nil && kind == pktFlush {
			kind, line, err = r.text()
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if string(line) == "version 2" {
		g, err := readCapabilities(r)
		return g, nil, err
	}
	if string(line) == "version 1" {
		if kind, line, err = r.text(); err != nil {
			return nil, nil, err
		}
	}
	return readRefAdvertisement(r, kind, line, prefix)
}

// readCapabilities reads the rest of a version 2 advertisement.
func readCapabilities(r *pktReader) (*advertisement, error) {
	g := &advertisement{version: 2, capabilities: map[string]string{}}
	for {
		kind, line, err := r.text()
		switch {
		case err != nil:
			return nil, err
		case kind == pktFlush:
			return g, g.usable()
		case kind != pktLine || len(line) == 0 || len(g.capabilities) == 1000:
			return nil, garbage("its list of capabilities does not end")
		}
		name, value, _ := strings.Cut(string(line), "=")
		g.capabilities[name] = value
	}
}

// readRefAdvertisement reads the advertisement of a server before version 2. Its first line was read already.
func readRefAdvertisement(r *pktReader, kind pktKind, line []byte, prefix string) (g *advertisement, refs []Ref, err error) {
	g = &advertisement{capabilities: map[string]string{}}
	if kind == pktFlush { // an old server's empty repository
		return g, nil, nil
	}
	line, capabilities, found := bytes.Cut(line, []byte{0})
	if !found {
		return nil, nil, garbage("where capabilities should be there is %q", sanitize.Text(string(line), 60))
	}
	for _, c := range strings.Fields(string(capabilities)) {
		name, value, _ := strings.Cut(c, "=")
		g.capabilities[name] = value
	}
	if err := g.usable(); err != nil {
		return nil, nil, err
	}
	list := refList{prefix: prefix}
	if !bytes.HasSuffix(line, []byte(" capabilities^{}")) { // there are no refs
		if err := list.add(line); err != nil {
			return nil, nil, err
		}
	}
	g.shallow, err = list.read(r)
	return g, list.refs, err
}

// usable returns an error for a server that perch cannot fetch from.
func (g *advertisement) usable() error {
	if format := g.capabilities["object-format"]; format != "" && format != "sha1" {
		return sha256(format)
	}
	if g.version == 2 && (!g.offers("ls-refs") || !g.offers("fetch")) {
		return errors.New("the server speaks Git's protocol 2 but offers no ls-refs and fetch; is this a Git server that is up to date?")
	}
	return nil
}
