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

var errShallowRemote = errors.New("repository on the server is shallow; run git fetch --unshallow on the server")

// buildFetchRequest encodes a request for one pack. It sends "done" immediately and skips negotiation, because a node
// tracks a single branch and has only the commits that it fetched earlier.
func buildFetchRequest(adv *advertisement, want plumbing.Hash, haves []plumbing.Hash, shallowLines []string) ([]byte, error) {
	b := &bytes.Buffer{}
	e := pktline.NewEncoder(b)
	if adv.version == 2 {
		writeCommand(b, "fetch", adv)
		// Writes to a bytes.Buffer cannot fail.
		_ = e.EncodeString(append([]string{"ofs-delta", "no-progress", "want " + want.String()}, shallowLines...)...)
	} else {
		capabilities, err := adv.selectCapabilities()
		if err != nil {
			return nil, err
		}
		_ = e.EncodeString(append([]string{"want " + want.String() + " " + capabilities + "\n"}, shallowLines...)...)
		_ = e.Flush()
	}
	for _, have := range haves {
		_ = e.EncodeString("have " + have.String() + "\n")
	}
	_ = e.EncodeString("done\n")
	if adv.version == 2 {
		_ = e.Flush()
	}
	return b.Bytes(), nil
}

// selectCapabilities returns the capabilities to request from a version 0 server. It omits thin-pack because packs must
// be self-contained. multi_ack has no effect on a client that sends "done" immediately, but some hosts reject clients
// that do not request it.
func (adv *advertisement) selectCapabilities() (string, error) {
	if adv.isShallow {
		return "", errShallowRemote
	}
	var selected []string
	preferences := [][]string{
		{"multi_ack_detailed", "multi_ack"},
		{"side-band-64k", "side-band"},
		{"ofs-delta"},
		{"no-progress"},
	}
	for _, alternatives := range preferences {
		for _, c := range alternatives {
			if adv.hasCapability(c) {
				selected = append(selected, c)
				break
			}
		}
	}
	if !adv.hasCapability("side-band-64k") && !adv.hasCapability("side-band") {
		return "", errors.New("server does not support side-band, which is required to separate errors from pack data; " +
			"check that it is up to date")
	}
	if adv.hasCapability("object-format") {
		selected = append(selected, "object-format=sha1")
	}
	if adv.hasCapability("agent") {
		selected = append(selected, "agent="+agentName)
	}
	return strings.Join(selected, " "), nil
}

// readPack reads the response to a fetch request and writes the pack that it contains to w.
func readPack(adv *advertisement, r *pktReader, w io.Writer, isShallowFetch bool) error {
	first, err := readPreamble(adv, r, isShallowFetch)
	if err != nil {
		return err
	}
	return demultiplex(r, first, w)
}

// readPreamble reads the response up to the start of the pack. Before version 2, the start can be recognized only by
// the first packet of the pack, which is returned.
func readPreamble(adv *advertisement, r *pktReader, isShallowFetch bool) (first []byte, err error) {
	for {
		kind, line, err := r.readPacket()
		text := strings.TrimSuffix(string(line[:min(len(line), 60)]), "\n")
		isV2Line := kind == pktLine && adv.version == 2
		isV0Line := kind == pktLine && adv.version != 2
		isShallowInfo := text == "shallow-info" || strings.HasPrefix(text, "shallow ") || strings.HasPrefix(text, "unshallow ")
		isSideBand := len(line) > 0 && line[0] <= 3
		switch {
		case err != nil:
			return nil, err
		case isV2Line && text == "packfile":
			return nil, nil
		case isShallowFetch && (kind != pktLine || isShallowInfo):
		// Skip the shallow boundary, which can be derived from the pack.
		case isV2Line && text == "shallow-info":
			return nil, errShallowRemote
		case isV0Line && (text == "NAK" || strings.HasPrefix(text, "ACK ")):
		case isV0Line && isSideBand:
			return line, nil
		default:
			return nil, newProtocolError("expected a pack, got %q", sanitize.Text(text, 60))
		}
	}
}

// demultiplex extracts the pack from the side-band stream. Band 1 carries the pack, band 2 progress messages and band 3
// errors.
func demultiplex(r *pktReader, line []byte, w io.Writer) error {
	kind := pktLine
	started := false
	for {
		if line == nil {
			var err error
			if kind, line, err = r.readPacket(); err != nil {
				return err
			}
		}
		switch {
		case kind == pktFlush && started:
			return nil
		case kind != pktLine || len(line) == 0:
			return newProtocolError("pack is missing or incomplete")
		}
		switch line[0] {
		case 1:
			if len(line) == 1 {
				// This is a keep-alive packet. Skip it so that the reader of the pipe does not get an empty read.
				break
			}
			started = true
			if _, err := w.Write(line[1:]); err != nil {
				return fmt.Errorf("write pack: %w", err)
			}
		case 2:
		case 3:
			return newRemoteError(string(line[1:]))
		default:
			return newProtocolError("unknown side band %d", line[0])
		}
		line = nil
	}
}
