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

// Ref is a name on the server and what it stands for.
type Ref struct {
	Name string        // in full: refs/heads/main; whoever may push chooses it, so clean it before people see it
	Hash plumbing.Hash // a commit, or an annotated tag
}

// maxRefs is how many refs a server may list. Those of no interest count as well: each costs time.
const maxRefs = 500_000

// noRefs is a prefix that no ref's name has.
const noRefs = " "

type refList struct {
	prefix string // of the names that are kept
	refs   []Ref
	seen   int
}

// read takes in the rest of a list. Before version 2 a server says in it, too, that it lacks the beginning of the history.
func (l *refList) read(r *pktReader) (shallow bool, err error) {
	for {
		kind, line, err := r.text()
		switch {
		case err != nil:
			return false, err
		case kind == pktFlush:
			return shallow, nil
		case kind != pktLine:
			return false, garbage("its list of refs has sections")
		case bytes.HasPrefix(line, []byte("shallow ")):
			shallow = true
			continue
		}
		if err := l.add(line); err != nil {
			return false, err
		}
	}
}

// add reads a line: hash, space, name, and in version 2 perhaps attributes. Before that a tag is followed by its target as name^{}.
func (l *refList) add(line []byte) error {
	text, rest, _ := bytes.Cut(line, []byte(" "))
	hash, err := parseHash(text)
	if err != nil || bytes.HasSuffix(rest, []byte("^{}")) {
		return err
	}
	if l.seen++; l.seen > maxRefs {
		return &limit.Error{What: "refs", Limit: maxRefs}
	}
	name, _, _ := strings.Cut(string(rest), " ")
	if strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c == 0x7f || c == '^' }) || name == "" {
		return garbage("%q is no name of a ref", sanitize.Text(name, 100))
	}
	if strings.HasPrefix(name, l.prefix) {
		l.refs = append(l.refs, Ref{name, hash})
	}
	return nil
}

// parseHash is strict where plumbing.NewHash makes zeros of what it cannot read.
func parseHash(text []byte) (plumbing.Hash, error) {
	if len(text) == 64 {
		return plumbing.ZeroHash, sha256("sha256")
	}
	if h := plumbing.NewHash(string(text)); plumbing.IsHash(string(text)) && !h.IsZero() {
		return h, nil
	}
	return plumbing.ZeroHash, garbage("%q is no object's name", sanitize.Text(string(text), 100))
}

func sha256(format string) error {
	return fmt.Errorf("the repository names its objects by %q; perch reads sha1 alone: make the repository with git init --object-format=sha1", sanitize.Text(format, 40))
}

// command begins a version 2 request; its arguments follow.
func command(b *bytes.Buffer, name string, g *advertisement) {
	e := pktline.NewEncoder(b)
	_ = e.EncodeString("command=" + name) // a buffer takes everything
	if g.offers("agent") {
		_ = e.EncodeString("agent=" + agent)
	}
	if g.offers("object-format") {
		_ = e.EncodeString("object-format=sha1")
	}
	b.WriteString("0001")
}

// listRequest asks a version 2 server for the refs that begin with the prefix.
func listRequest(g *advertisement, prefix string) ([]byte, error) {
	b := &bytes.Buffer{}
	command(b, "ls-refs", g)
	e := pktline.NewEncoder(b)
	if err := e.EncodeString("ref-prefix " + prefix); err != nil || strings.ContainsFunc(prefix, sanitize.IsControl) {
		return nil, fmt.Errorf("prefix %q of refs: is too long or holds control characters", sanitize.Text(prefix, 100))
	}
	_ = e.Flush()
	return b.Bytes(), nil
}

// readRefs reads a version 2 server's answer. It may hold more than was asked for, which gitprotocol-v2 allows.
func readRefs(r *pktReader, prefix string) ([]Ref, error) {
	list := refList{prefix: prefix}
	_, err := list.read(r)
	return list.refs, err
}
