package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/perch-gitops/perch/gitsrc/limit"
)

// httpWire talks to a server over smart HTTP (gitprotocol-http), in which each request stands alone.
type httpWire struct {
	address           Address
	options           Options
	known             *discovery
	lastAdvertisement *advertisement // the last one, even if it is outdated
	last              *http.Client   // to close what it keeps
}

// discovery is what a first request found out, for later ones.
type discovery struct {
	advertisement *advertisement
	base          string // the repository's URL, after redirects
	redirected    bool
	at            time.Time
}

// A redirect is followed anew after this time: it may be meant for a while only.
const redirectAge = 10 * time.Minute

// stale reports whether the server has to be asked again.
func (c *discovery) stale() bool { return c.redirected && time.Since(c.at) > redirectAge }

func (w *httpWire) advertisement() *advertisement { return w.lastAdvertisement }

// refs is one request where the server is known to speak version 2. If that fails, it may be that the server has changed: what was
// known is forgotten and the server asked once more from the start.
func (w *httpWire) refs(ctx context.Context, prefix string) ([]Ref, error) {
	if w.known != nil && w.known.advertisement.version == 2 && !w.known.stale() {
		refs, err := w.list(ctx, prefix)
		if err == nil || !w.mayHaveChanged(ctx, err) {
			return refs, err
		}
	}
	refs, err := w.discover(ctx, prefix)
	if err != nil || w.known.advertisement.version != 2 {
		return refs, err
	}
	return w.list(ctx, prefix)
}

// mayHaveChanged forgets what is known if err leaves that in doubt, and reports whether to ask again now.
func (w *httpWire) mayHaveChanged(ctx context.Context, err error) bool {
	status, is := errors.AsType[*StatusError](err)
	switch {
	case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.As(err, new(*limit.Error)):
		return false
	case is && (status.Code == http.StatusTooManyRequests || status.Code == http.StatusServiceUnavailable):
		return false
	}
	w.known = nil
	return !is || status.Code != http.StatusUnauthorized && status.Code != http.StatusForbidden // after these the next poll asks
}

const uploadPack = "git-upload-pack"

// discover asks the server for its version and capabilities. One before version 2 sends all its refs, of which those
// with the prefix are returned.
func (w *httpWire) discover(ctx context.Context, prefix string) (refs []Ref, err error) {
	w.known = nil
	base := w.address.Scheme + "://" + w.address.Host + w.address.Path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/info/refs?service="+uploadPack, nil)
	if err != nil {
		return nil, fmt.Errorf("url %s: %w", w.address, err)
	}
	req.Header.Set("Git-Protocol", "version=2")
	err = w.exchange(req, "advertisement", w.options.listBound(), func(final *url.URL, r *pktReader) error {
		at, err := w.redirected(final)
		if err != nil {
			return err
		}
		g, listed, err := readAdvertisement(r, prefix)
		if err != nil {
			return err
		}
		refs, w.lastAdvertisement = listed, g
		w.known = &discovery{advertisement: g, base: at, redirected: at != base, at: time.Now()}
		return nil
	})
	return refs, err
}

// redirected returns the repository's URL when the request for its refs ended at final.
func (w *httpWire) redirected(final *url.URL) (string, error) {
	path, is := strings.CutSuffix(final.EscapedPath(), "/info/refs")
	if !is {
		return "", fmt.Errorf("the server redirects to a page on %s that is no repository: check source.url", final.Host)
	}
	if w.address.Scheme == "https" && final.Scheme != "https" {
		return "", fmt.Errorf("the server redirects to %s without encryption: check source.url", final.Host)
	}
	return final.Scheme + "://" + final.Host + path, nil // no user, password or query of the redirect's
}

func (w *httpWire) list(ctx context.Context, prefix string) (refs []Ref, err error) {
	question, err := listRequest(w.known.advertisement, prefix)
	if err != nil {
		return nil, err
	}
	err = w.post(ctx, question, w.options.listBound(), func(r *pktReader) (err error) {
		refs, err = readRefs(r, prefix)
		return err
	})
	return refs, err
}

func (w *httpWire) fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, to io.Writer, part []string) error {
	if w.known == nil || w.known.stale() {
		if _, err := w.discover(ctx, noRefs); err != nil {
			return err
		}
	}
	g := w.known.advertisement
	question, err := fetchRequest(g, want, haves, part)
	if err != nil {
		return err
	}
	err = w.post(ctx, question, w.options.packBound(), func(r *pktReader) error {
		return readPack(g, r, to, len(part) > 0)
	})
	if err != nil {
		w.mayHaveChanged(ctx, err) // part of a pack may be written, so the next poll finds out
	}
	return err
}

func (w *httpWire) post(ctx context.Context, question []byte, bound limit.Error, read func(*pktReader) error) error {
	at := w.known.base + "/" + uploadPack
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, at, bytes.NewReader(question))
	if err != nil {
		return fmt.Errorf("url %s: %w", w.address, err)
	}
	req.Header.Set("Content-Type", "application/x-git-upload-pack-request")
	if w.known.advertisement.version == 2 {
		req.Header.Set("Git-Protocol", "version=2")
	}
	// Asking twice changes nothing. This says so to net/http, which then replaces a kept connection that has died; it is not sent.
	req.Header["Idempotency-Key"] = []string{}
	return w.exchange(req, "result", bound, func(_ *url.URL, r *pktReader) error { return read(r) })
}

func (w *httpWire) close() {
	if w.last != nil {
		w.last.CloseIdleConnections()
	}
	w.last, w.known = nil, nil
}
