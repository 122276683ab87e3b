package store

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
)

const (
	dialTimeout = 10 * time.Second
	// stallTimeout is how long a connection may go without transferring data in either direction.
	stallTimeout = 2 * time.Minute
)

// transport carries the requests to a bucket. It keeps no connection open between them.
type transport struct {
	base *http.Transport
	// isEncryptedAtRest is true once a response has stated that the store encrypts an object.
	isEncryptedAtRest atomic.Bool
	// hasKeptVersion is true once a deletion has only hidden an object.
	hasKeptVersion atomic.Bool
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
			return stallConn{conn}, nil
		},
		TLSClientConfig:    tlsConfig,
		DisableKeepAlives:  true,
		DisableCompression: true,
	}}
}

func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.base.RoundTrip(request)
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

// stallConn extends the deadline of both directions whenever it is used.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
