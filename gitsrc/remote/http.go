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

// httpTransport implements Git's stateless smart HTTP protocol (gitprotocol-http).
type httpTransport struct {
	address   Address
	options   Options
	discovery *discovery
	// lastAdv is the most recent advertisement, which may be out of date.
	lastAdv *advertisement
	// lastClient is kept so that its idle connections can be closed.
	lastClient *http.Client
}

// discovery caches the result of the initial info/refs request.
type discovery struct {
	advertisement *advertisement
	// baseURL is the URL of the repository after redirects.
	baseURL      string
	redirected   bool
	discoveredAt time.Time
}

// redirectCacheTimeout is how long a redirect is cached. It is limited because the redirect may be temporary.
const redirectCacheTimeout = 10 * time.Minute

// isStale reports whether the discovery must be repeated.
func (d *discovery) isStale() bool {
	return d.redirected && time.Since(d.discoveredAt) > redirectCacheTimeout
}

func (t *httpTransport) lastAdvertisement() *advertisement { return t.lastAdv }

// listRefs needs only one request if the server is known to support version 2. If that request fails, the server may
// have changed, so the cached discovery is discarded and the request is retried once from the start.
func (t *httpTransport) listRefs(ctx context.Context, prefix string) ([]Ref, error) {
	isKnownV2 := t.discovery != nil && t.discovery.advertisement.version == 2
	if isKnownV2 && !t.discovery.isStale() {
		refs, err := t.listRefsV2(ctx, prefix)
		if err == nil || !t.invalidateDiscovery(ctx, err) {
			return refs, err
		}
	}
	refs, err := t.discover(ctx, prefix)
	if err != nil || t.discovery.advertisement.version != 2 {
		return refs, err
	}
	return t.listRefsV2(ctx, prefix)
}

// invalidateDiscovery discards the cached discovery if err suggests that it is out of date, and reports whether to
// retry immediately.
func (t *httpTransport) invalidateDiscovery(ctx context.Context, err error) bool {
	status, ok := errors.AsType[*StatusError](err)
	switch {
	case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.As(err, new(*limit.Error)):
		return false
	case ok && (status.Code == http.StatusTooManyRequests || status.Code == http.StatusServiceUnavailable):
		return false
	}
	t.discovery = nil
	// Authentication failures are not retried until the next poll.
	isAuthFailure := ok && (status.Code == http.StatusUnauthorized || status.Code == http.StatusForbidden)
	return !isAuthFailure
}

const uploadPackService = "git-upload-pack"

// discover requests the protocol version and capabilities of the server. For a version 0 server, it also returns the
// advertised refs that start with prefix.
func (t *httpTransport) discover(ctx context.Context, prefix string) (refs []Ref, err error) {
	t.discovery = nil
	base := t.address.Scheme + "://" + t.address.Host + t.address.Path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/info/refs?service="+uploadPackService, nil)
	if err != nil {
		return nil, fmt.Errorf("url %s: %w", t.address, err)
	}
	req.Header.Set("Git-Protocol", "version=2")
	err = t.do(req, "advertisement", t.options.refListLimit(), func(final *url.URL, r *pktReader) error {
		finalBase, err := t.resolveBaseURL(final)
		if err != nil {
			return err
		}
		adv, listed, err := readAdvertisement(r, prefix)
		if err != nil {
			return err
		}
		refs = listed
		t.lastAdv = adv
		t.discovery = &discovery{advertisement: adv, baseURL: finalBase, redirected: finalBase != base, discoveredAt: time.Now()}
		return nil
	})
	return refs, err
}

// resolveBaseURL derives the URL of the repository from the final URL of the info/refs request.
func (t *httpTransport) resolveBaseURL(final *url.URL) (string, error) {
	path, ok := strings.CutSuffix(final.EscapedPath(), "/info/refs")
	if !ok {
		return "", fmt.Errorf("server redirected to a page on %s that is not a repository: check source.url", final.Host)
	}
	if t.address.Scheme == "https" && final.Scheme != "https" {
		return "", fmt.Errorf("server redirected to an unencrypted URL on %s: check source.url", final.Host)
	}
	// Drop any username, password or query from the redirect.
	return final.Scheme + "://" + final.Host + path, nil
}

func (t *httpTransport) listRefsV2(ctx context.Context, prefix string) (refs []Ref, err error) {
	request, err := buildListRequest(t.discovery.advertisement, prefix)
	if err != nil {
		return nil, err
	}
	err = t.post(ctx, request, t.options.refListLimit(), func(r *pktReader) (err error) {
		refs, err = readRefs(r, prefix)
		return err
	})
	return refs, err
}

func (t *httpTransport) fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, to io.Writer, shallowLines []string) error {
	if t.discovery == nil || t.discovery.isStale() {
		if _, err := t.discover(ctx, noRefsPrefix); err != nil {
			return err
		}
	}
	adv := t.discovery.advertisement
	request, err := buildFetchRequest(adv, want, haves, shallowLines)
	if err != nil {
		return err
	}
	err = t.post(ctx, request, t.options.packLimit(), func(r *pktReader) error {
		return readPack(adv, r, to, len(shallowLines) > 0)
	})
	if err != nil {
		// Part of the pack may already have been written, so leave the retry to the next poll.
		t.invalidateDiscovery(ctx, err)
	}
	return err
}

func (t *httpTransport) post(ctx context.Context, request []byte, maxSize limit.Error, read func(*pktReader) error) error {
	endpoint := t.discovery.baseURL + "/" + uploadPackService
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(request))
	if err != nil {
		return fmt.Errorf("url %s: %w", t.address, err)
	}
	req.Header.Set("Content-Type", "application/x-git-upload-pack-request")
	if t.discovery.advertisement.version == 2 {
		req.Header.Set("Git-Protocol", "version=2")
	}
	// The request is idempotent. An empty Idempotency-Key is not sent, but it allows net/http to retry if a reused
	// connection is dead.
	req.Header["Idempotency-Key"] = []string{}
	return t.do(req, "result", maxSize, func(_ *url.URL, r *pktReader) error { return read(r) })
}

func (t *httpTransport) close() {
	if t.lastClient != nil {
		t.lastClient.CloseIdleConnections()
	}
	t.lastClient = nil
	t.discovery = nil
}
