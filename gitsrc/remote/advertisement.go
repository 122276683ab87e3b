package remote

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// advertisement is the initial response of a server, with its protocol version and capabilities. Before version 2, that
// response also lists all refs.
type advertisement struct {
	// version is 2, or 0 for all earlier protocol versions.
	version      int
	capabilities map[string]string
	// isShallow is true if a version 0 server has a shallow repository.
	isShallow bool
}

func (adv *advertisement) hasCapability(capability string) bool {
	_, ok := adv.capabilities[capability]
	return ok
}

// canFilter reports whether a request may have a filter line. For version 0, it would also have to select that capability.
func (adv *advertisement) canFilter() bool {
	return adv.version == 2 && slices.Contains(strings.Fields(adv.capabilities["fetch"]), "filter")
}

// readAdvertisement reads the initial response of a server. For a version 0 server, it also returns the advertised refs
// that start with prefix.
func readAdvertisement(r *pktReader, prefix string) (*advertisement, []Ref, error) {
	kind, line, err := r.readLine()
	if err != nil {
		return nil, nil, err
	}
	if bytes.HasPrefix(line, []byte("# service=")) {
		// This line is sent only over HTTP. Some servers omit the flush packet that should follow it.
		if kind, line, err = r.readLine(); err == nil && kind == pktFlush {
			kind, line, err = r.readLine()
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if string(line) == "version 2" {
		adv, err := readCapabilities(r)
		return adv, nil, err
	}
	if string(line) == "version 1" {
		if kind, line, err = r.readLine(); err != nil {
			return nil, nil, err
		}
	}
	return readRefAdvertisement(r, kind, line, prefix)
}

// readCapabilities reads the rest of a version 2 advertisement.
func readCapabilities(r *pktReader) (*advertisement, error) {
	adv := &advertisement{version: 2, capabilities: map[string]string{}}
	for {
		kind, line, err := r.readLine()
		switch {
		case err != nil:
			return nil, err
		case kind == pktFlush:
			return adv, adv.validate()
		case kind != pktLine || len(line) == 0 || len(adv.capabilities) == 1000:
			return nil, newProtocolError("capability list is not terminated")
		}
		name, value, _ := strings.Cut(string(line), "=")
		adv.capabilities[name] = value
	}
}

// readRefAdvertisement reads a version 0 or 1 advertisement whose first line has already been read.
func readRefAdvertisement(r *pktReader, kind pktKind, line []byte, prefix string) (adv *advertisement, refs []Ref, err error) {
	adv = &advertisement{capabilities: map[string]string{}}
	if kind == pktFlush {
		// Old servers advertise an empty repository with only a flush packet.
		return adv, nil, nil
	}
	line, capabilities, found := bytes.Cut(line, []byte{0})
	if !found {
		return nil, nil, newProtocolError("expected capabilities, got %q", sanitize.Text(string(line), 60))
	}
	for _, c := range strings.Fields(string(capabilities)) {
		name, value, _ := strings.Cut(c, "=")
		adv.capabilities[name] = value
	}
	if err := adv.validate(); err != nil {
		return nil, nil, err
	}
	list := refList{prefix: prefix}
	// An empty repository advertises the placeholder "capabilities^{}" instead of a ref.
	if !bytes.HasSuffix(line, []byte(" capabilities^{}")) {
		if err := list.add(line); err != nil {
			return nil, nil, err
		}
	}
	adv.isShallow, err = list.read(r)
	return adv, list.refs, err
}

// validate returns an error if perch cannot fetch from the server.
func (adv *advertisement) validate() error {
	if format := adv.capabilities["object-format"]; format != "" && format != "sha1" {
		return newObjectFormatError(format)
	}
	if adv.version == 2 && (!adv.hasCapability("ls-refs") || !adv.hasCapability("fetch")) {
		return errors.New("server uses Git protocol version 2 but does not support ls-refs and fetch; " +
			"check that it is an up-to-date Git server")
	}
	return nil
}
