package kubelet

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"
)

// RequestTimeout limits one request to a server on this machine.
const RequestTimeout = 5 * time.Second

// CheckHealthz returns an UnavailableError unless the kubelet's healthz endpoint responds with 200. The endpoint is a
// plain ping, so success only shows that the process is responsive.
func (c *Client) CheckHealthz(ctx context.Context) error {
	status, body, err := GetLocal(ctx, c.config.Healthz)
	if err != nil {
		return &UnavailableError{Err: fmt.Errorf("the kubelet is unreachable: %w", err)}
	}
	if status != http.StatusOK {
		return &UnavailableError{Err: fmt.Errorf("the kubelet is not healthy: %s returned %d %s", c.config.Healthz, status, body)}
	}
	return nil
}

// localClient sends requests to servers on this machine. Their certificates may be issued for other names or by an
// unknown CA, so it skips verification, like the kubelet's probes (pkg/probe/http). It never sends credentials.
var localClient = &http.Client{
	Timeout: RequestTimeout,
	Transport: &http.Transport{
		// Without keep-alives, each response comes from the process that is currently listening.
		DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true, //nolint:gosec // No credentials are sent.
			// Session resumption saves the API server one signature per request.
			ClientSessionCache: tls.NewLRUClientSessionCache(8),
		},
	},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// maxHealthBodyBytes limits how much of a health endpoint's response is read.
const maxHealthBodyBytes = 4096

// GetLocal sends a GET request to a server on this machine the way a kubelet probe does, without credentials or
// certificate verification. It returns the status code and the beginning of the body.
func GetLocal(ctx context.Context, url string) (int, []byte, error) {
	return get(ctx, localClient, url, maxHealthBodyBytes)
}

// get sends a GET request and returns the status code and up to maxBytes of the body. A response that arrives after the
// context has expired is an error, because a hung server may respond with 200 when the request is canceled.
func get(ctx context.Context, client *http.Client, url string, maxBytes int64) (int, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBytes))
	// The deadline can pass slightly before the context's timer fires.
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		err = cmp.Or(err, context.DeadlineExceeded)
	}
	return response.StatusCode, body, cmp.Or(err, ctx.Err())
}
