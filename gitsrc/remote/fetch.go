package remote

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"

	"github.com/perch-gitops/perch/internal/sanitize"
)

var errShallow = errors.New("the repository on the server lacks the beginning of its history; complete it there: git fetch --unshallow")

// fetchRequest asks for one pack. It says "done" at once and so leaves out the talk about what both sides have: a node follows one
// branch, and what it has is what it was given before.
func fetchRequest(g *advertisement, want plumbing.Hash, haves []plumbing.Hash, part []string) ([]byte, error) {
	b := &bytes.Buffer{}
	e := pktline.NewEncoder(b)
	if g.version == 2 {
		command(b, "fetch", g)
		_ = e.EncodeString(append([]string{"ofs-delta", "no-progress", "want " + want.String()}, part...)...) // a buffer takes everything
	} else {
		capabilities, err := g.wanted()
		if err != nil {
			return nil, err
		}
		_ = e.EncodeString(append([]string{"want " + want.String() + " " + capabilities + "\n"}, part...)...)
		_ = e.Flush()
	}
	for _, have := range haves {
		_ = e.EncodeString("have " + have.String() + "\n")
	}
	_ = e.EncodeString("done\n")
	if g.version == 2 {
		_ = e.Flush()
	}
	return b.Bytes(), nil
}

// wanted are the capabilities to use of a version 0 server. Not thin-pack: a pack has to stand alone. multi_ack changes nothing for a client that says
// "done" at once, but some hosts refuse clients without it.
func (g *advertisement) wanted() (string, error) {
	if g.shallow {
		return "", errShallow
	}
	var use []string
	for _, alternatives := range [][]string{{"multi_ack_detailed", "multi_ack"}, {"side-band-64k", "side-band"}, {"ofs-delta"}, {"no-progress"}} {
		for _, c := range alternatives {
			if g.offers(c) {
				use = append(use, c)
				break
			}
		}
	}
	if !g.offers("side-band-64k") && !g.offers("side-band") {
		return "", errors.New("the server offers no side-band, without which its errors cannot be told from a pack; is it up to date?")
	}
	if g.offers("object-format") {
		use = append(use, "object-format=sha1")
	}
	if g.offers("agent") {
		use = append(use, "agent="+agent)
	}
	return strings.Join(use, " "), nil
}

// readPack reads the answer to a fetchRequest and writes the pack in it.
func readPack(g *advertisement, r *pktReader, to io.Writer, part bool) error {
	first, err := readPreamble(g, r, part)
	if err != nil {
		return err
	}
	return demultiplex(r, first, to)
}

// readPreamble reads up to the pack. Before version 2 that is known only by its first line, which is returned.
func readPreamble(g *advertisement, r *pktReader, part bool) (first []byte, err error) {
	for {
		kind, line, err := r.next()
		text := strings.TrimSuffix(string(line[:min(len(line), 60)]), "\n")
		switch {
		case err != nil:
			return nil, err
		case kind == pktLine && g.version == 2 && text == "packfile":
			return nil, nil
		case part && (kind != pktLine || text == "shallow-info" || strings.HasPrefix(text, "shallow ") || strings.HasPrefix(text, "unshallow ")):
			// where the history ends that was asked for, which the pack shows as well
		case kind == pktLine && g.version == 2 && text == "shallow-info":
			return nil, errShallow
		case kind == pktLine && g.version != 2 && (text == "NAK" || strings.HasPrefix(text, "ACK ")):
		case kind == pktLine && g.version != 2 && len(line) > 0 && line[0] <= 3:
			return line, nil
		default:
			return nil, garbage("where a pack should begin there is %q", sanitize.Text(text, 60))
		}
	}
}

// demultiplex takes the pack out of the side bands: 1 is the pack, 2 is progress, 3 is an error.
func demultiplex(r *pktReader, line []byte, to io.Writer) error {
	kind, begun := pktLine, false
	for {
		if line == nil {
			var err error
			if kind, line, err = r.next(); err != nil {
				return err
			}
		}
		switch {
		case kind == pktFlush && begun:
			return nil
		case kind != pktLine || len(line) == 0:
			return garbage("it ends the pack before it begins, or in its middle")
		}
		switch line[0] {
		case 1:
			if len(line) == 1 { // git's keep-alive; the pipe's reader must not get an empty read
				break
			}
			begun = true
			if _, err := to.Write(line[1:]); err != nil {
				return fmt.Errorf("write the pack: %w", err)
			}
		case 2:
		case 3:
			return said(string(line[1:]))
		default:
			return garbage("it uses side band %d", line[0])
		}
		line = nil
	}
}
