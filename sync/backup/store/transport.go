package store

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
)

const (
	dialTimeout = 10 * time.Second
	// earlyResponseTimeout limits the time for reading a response that has arrived before the connection was reset.
	earlyResponseTimeout = 5 * time.Second
)

// errNoResponse means that a store has accepted a connection, and then stopped responding.
var errNoResponse = errors.New("the store does not respond; check it, and any proxy in front of it")

// transport carries the requests to a bucket. It keeps no connection open between them.
type transport struct {
	base *http.Transport
	// isEncryptedAtRest is true once a response has stated that the store encrypts an object.
	isEncryptedAtRest atomic.Bool
	// hasKeptVersion is true once a deletion has only hidden an object.
	hasKeptVersion atomic.Bool
	// hasHung is true once a request has timed out. minio-go would repeat it, and multiply the wait.
	hasHung atomic.Bool
}

func newTransport(tlsConfig *tls.Config) *transport {
	proxy := new(access.Proxies()).ProxyFunc()
	return &transport{base: &http.Transport{
		Proxy: func(request *http.Request) (*url.URL, error) { return proxy(request.URL) },
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &stallConn{Conn: conn, closed: make(chan struct{})}, nil
		},
		TLSClientConfig:    tlsConfig,
		DisableKeepAlives:  true,
		DisableCompression: true,
	}}
}

func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	if t.hasHung.Load() {
		return nil, errNoResponse
	}
	base := t.base
	if request.Method != http.MethodPut { // A store may take longer to commit an upload.
		base = base.Clone()
		base.TLSHandshakeTimeout = ResponseTimeout
		base.ResponseHeaderTimeout = ResponseTimeout
	}
	response, err := base.RoundTrip(request)
	if isHang(err) && request.Context().Err() == nil {
		t.hasHung.Store(true)
		return nil, errNoResponse
	}
	if err == nil && response.Header.Get("X-Amz-Server-Side-Encryption") != "" {
		t.isEncryptedAtRest.Store(true)
	}
	// While versioning is suspended, a marker with the version "null" replaces the object
	// (https://docs.aws.amazon.com/AmazonS3/latest/userguide/DeletingObjectsfromVersioningSuspendedBuckets.html).
	if err == nil && response.Header.Get("X-Amz-Delete-Marker") == "true" && response.Header.Get("X-Amz-Version-Id") != "null" {
		t.hasKeptVersion.Store(true)
	}
	return response, err
}

// isHang reports whether an error is a timeout on an established connection.
func isHang(err error) bool {
	opErr, isOpErr := errors.AsType[*net.OpError](err)
	if isOpErr && (opErr.Op == "dial" || opErr.Op == "proxyconnect") {
		return false
	}
	netErr, isNetErr := errors.AsType[net.Error](err)
	return isNetErr && netErr.Timeout()
}

// stallConn extends the deadline of both directions whenever it is used.
type stallConn struct {
	net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (c *stallConn) Read(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *stallConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	// A server that refuses an upload may respond and close the connection without reading the body. net/http reports
	// whichever it notices first, so the error waits until the response has been read, which closes the connection.
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		select {
		case <-c.closed:
		case <-time.After(earlyResponseTimeout):
		}
	}
	return n, err
}

func (c *stallConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
