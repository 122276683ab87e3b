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

// exchange sends a request, and passes the response to read if it is one of Git's.
func (w *httpWire) exchange(req *http.Request, kind string, bound limit.Error, read func(final *url.URL, r *pktReader) error) (err error) {
	client, err := w.client(req)
	if err != nil {
		return err
	}
	m := &meter{sent: max(0, req.ContentLength), left: bound.Limit, bound: bound}
	defer func() { w.options.Meter(m.sent, m.received) }()
	want := "application/x-" + uploadPack + "-" + kind
	req.Header.Set("Accept", want)
	req.Header.Set("Accept-Encoding", "identity") // what is counted is what comes over the wire; and nothing unfolds here
	req.Header.Set("User-Agent", "git/"+agent)    // some hosts speak Git only with what begins so
	resp, err := client.Do(req)
	if err != nil {
		client.CloseIdleConnections() // uses no connection again that may be dead
		return withoutURL(err)
	}
	defer resp.Body.Close()
	m.from = resp.Body
	if err := acceptable(resp, m, want); err != nil {
		return err
	}
	if err := read(resp.Request.URL, newPktReader(m)); err != nil {
		client.CloseIdleConnections()
		return err
	}
	_, _ = io.CopyN(io.Discard, m, 4<<10) // a connection can only be reused if the response was read to its end
	return nil
}

// client returns the client for this request. A POST follows no redirect.
func (w *httpWire) client(req *http.Request) (*http.Client, error) {
	client, err := w.options.HTTP(req.Context())
	if err != nil {
		return nil, err
	}
	w.last = client
	if req.Method == http.MethodGet {
		return client, nil
	}
	direct := *client
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &direct, nil
}

// acceptable refuses an answer that is not Git's.
func acceptable(resp *http.Response, body io.Reader, want string) error {
	if resp.StatusCode != http.StatusOK {
		return statusError(resp, body)
	}
	if e := resp.Header.Get("Content-Encoding"); (e != "" && e != "identity") || resp.Uncompressed {
		return fmt.Errorf("the server compresses its answer (%q), which it was asked not to", sanitize.Text(e, 40))
	}
	switch got := mediaType(resp.Header); got {
	case want:
		return nil
	case "text/html", "application/xhtml+xml":
		return fmt.Errorf("this is no Git server: it answered with %s; check source.url", got)
	default:
		return fmt.Errorf("this is no Git server: it answered with %q; check source.url, and if a web server serves the repository as plain files, put git http-backend in its place",
			sanitize.Text(resp.Header.Get("Content-Type"), 60))
	}
}

// errHungUp says that there was no response at all.
var errHungUp = errors.New("the server, or a proxy on the way to it, closed the connection before it answered")

// withoutURL takes the URL out of an error of net/http: a redirect's may hold a secret.
func withoutURL(err error) error {
	if e, is := errors.AsType[*url.Error](err); is {
		err = e.Err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return errHungUp
	}
	return err
}
