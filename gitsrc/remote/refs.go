package remote

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/perch-gitops/perch/gitsrc/limit"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Ref is a ref on the server.
type Ref struct {
	// Name is the full name, such as refs/heads/main. Anyone with push access controls it, so it must be sanitized
	// before it is displayed.
	Name string
	// Hash identifies a commit or an annotated tag.
	Hash plumbing.Hash
}

// maxRefs is the maximum number of refs that a server may list. Refs that do not match the prefix count too, because
// they take time to process.
const maxRefs = 500_000

// noRefsPrefix is a prefix that matches no ref.
const noRefsPrefix = " "

type refList struct {
	// prefix selects the refs to keep.
	prefix string
	refs   []Ref
	count  int
}

// read reads the rest of a ref list and reports whether the repository is shallow, which servers before version 2
// indicate in the list.
func (l *refList) read(r *pktReader) (shallow bool, err error) {
	for {
		kind, line, err := r.readLine()
		switch {
		case err != nil:
			return false, err
		case kind == pktFlush:
			return shallow, nil
		case kind != pktLine:
			return false, newProtocolError("unexpected section delimiter in ref list")
		case bytes.HasPrefix(line, []byte("shallow ")):
			shallow = true
			continue
		}
		if err := l.add(line); err != nil {
			return false, err
		}
	}
}

// add parses a line of the form "<hash> <name>", which may be followed by attributes in version 2. It skips the
// "<name>^{}" lines with which earlier versions list the target of a tag.
func (l *refList) add(line []byte) error {
	text, rest, _ := bytes.Cut(line, []byte(" "))
	hash, err := parseHash(text)
	if err != nil || bytes.HasSuffix(rest, []byte("^{}")) {
		return err
	}
	if l.count++; l.count > maxRefs {
		return &limit.Error{What: "refs", Limit: maxRefs}
	}
	name, _, _ := strings.Cut(string(rest), " ")
	isForbidden := func(c rune) bool { return c <= ' ' || c == 0x7f || c == '^' }
	if name == "" || strings.ContainsFunc(name, isForbidden) {
		return newProtocolError("invalid ref name %q", sanitize.Text(name, 100))
	}
	if strings.HasPrefix(name, l.prefix) {
		l.refs = append(l.refs, Ref{name, hash})
	}
	return nil
}

// parseHash parses a SHA-1 hash. Unlike plumbing.NewHash, it returns an error for invalid input.
func parseHash(text []byte) (plumbing.Hash, error) {
	if len(text) == 64 {
		return plumbing.ZeroHash, newObjectFormatError("sha256")
	}
	if h := plumbing.NewHash(string(text)); plumbing.IsHash(string(text)) && !h.IsZero() {
		return h, nil
	}
	return plumbing.ZeroHash, newProtocolError("invalid object ID %q", sanitize.Text(string(text), 100))
}

func newObjectFormatError(format string) error {
	return fmt.Errorf("unsupported object format %q: only sha1 is supported; "+
		"create the repository with git init --object-format=sha1", sanitize.Text(format, 40))
}

// writeCommand writes the start of a version 2 request. The caller appends the arguments.
func writeCommand(b *bytes.Buffer, name string, adv *advertisement) {
	e := pktline.NewEncoder(b)
	// Writes to a bytes.Buffer cannot fail.
	_ = e.EncodeString("command=" + name)
	if adv.hasCapability("agent") {
		_ = e.EncodeString("agent=" + agentName)
	}
	if adv.hasCapability("object-format") {
		_ = e.EncodeString("object-format=sha1")
	}
	b.WriteString("0001")
}

// buildListRequest encodes a version 2 request for the refs that start with prefix.
func buildListRequest(adv *advertisement, prefix string) ([]byte, error) {
	b := &bytes.Buffer{}
	writeCommand(b, "ls-refs", adv)
	e := pktline.NewEncoder(b)
	if err := e.EncodeString("ref-prefix " + prefix); err != nil || strings.ContainsFunc(prefix, sanitize.IsControl) {
		return nil, fmt.Errorf("ref prefix %q is too long or contains control characters", sanitize.Text(prefix, 100))
	}
	_ = e.Flush()
	return b.Bytes(), nil
}

// readRefs reads a version 2 ls-refs response. It filters by prefix because gitprotocol-v2 allows the server to return
// additional refs.
func readRefs(r *pktReader, prefix string) ([]Ref, error) {
	list := refList{prefix: prefix}
	_, err := list.read(r)
	return list.refs, err
}
