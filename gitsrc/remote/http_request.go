package remote

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"syscall"

	"github.com/perch-gitops/perch/gitsrc/limit"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// do sends a request and, if the response is a valid Git response, passes it to read.
func (t *httpTransport) do(
	req *http.Request,
	kind string,
	maxSize limit.Error,
	read func(final *url.URL, r *pktReader) error,
) (err error) {
	client, err := t.clientFor(req)
	if err != nil {
		return err
	}
	m := &meter{sent: max(0, req.ContentLength)}
	m.setLimit(maxSize)
	defer func() { t.options.Meter(m.sent, m.received) }()
	want := "application/x-" + uploadPackService + "-" + kind
	req.Header.Set("Accept", want)
	// Without compression, limits apply to the bytes on the wire and responses cannot expand.
	req.Header.Set("Accept-Encoding", "identity")
	// Some hosts serve the Git protocol only to user agents that start with "git/".
	req.Header.Set("User-Agent", "git/"+agentName)
	resp, err := client.Do(req)
	if err != nil {
		// Do not reuse connections that may be dead.
		client.CloseIdleConnections()
		return stripURLFromError(err)
	}
	defer resp.Body.Close()
	m.reader = resp.Body
	if err := checkResponse(resp, m, want); err != nil {
		return err
	}
	if err := read(resp.Request.URL, newPktReader(m)); err != nil {
		client.CloseIdleConnections()
		return err
	}
	// A connection can be reused only if the response has been read to the end.
	_, _ = io.CopyN(io.Discard, m, 4<<10)
	return nil
}

// clientFor returns the client for a request. Only GET requests follow redirects.
func (t *httpTransport) clientFor(req *http.Request) (*http.Client, error) {
	client, err := t.options.HTTP(req.Context())
	if err != nil {
		return nil, err
	}
	t.lastClient = client
	if req.Method == http.MethodGet {
		return client, nil
	}
	direct := *client
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &direct, nil
}

// checkResponse returns an error unless resp is a successful, uncompressed response of the expected media type.
func checkResponse(resp *http.Response, body io.Reader, want string) error {
	if resp.StatusCode != http.StatusOK {
		return newStatusError(resp, body)
	}
	encoding := resp.Header.Get("Content-Encoding")
	isEncoded := encoding != "" && encoding != "identity"
	if isEncoded || resp.Uncompressed {
		return fmt.Errorf("server sent a compressed response (%q) although none was requested", sanitize.Text(encoding, 40))
	}
	switch got := parseMediaType(resp.Header); got {
	case want:
		return nil
	case "text/html", "application/xhtml+xml":
		return fmt.Errorf("not a Git server: response has content type %s; check source.url", got)
	default:
		return fmt.Errorf("not a Git server: response has content type %q; "+
			"check source.url, and use git http-backend if the repository is served as static files",
			sanitize.Text(resp.Header.Get("Content-Type"), 60))
	}
}

// errNoResponse indicates that the connection was closed before any response was received.
var errNoResponse = errors.New("server or proxy closed the connection without responding")

// stripURLFromError removes the URL from a net/http error, because the URL of a redirect may contain a secret. It maps
// a closed connection to errNoResponse.
func stripURLFromError(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	isEOF := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	isReset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	if isEOF || isReset {
		return errNoResponse
	}
	return err
}
