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

// RequestTimeout bounds one question to something on this machine.
const RequestTimeout = 5 * time.Second

// CheckHealthz proves that the kubelet's process answers, and no more than that (kubelet-side it is a plain ping).
func (c *Client) CheckHealthz(ctx context.Context) error {
	status, body, err := GetLocal(ctx, c.config.Healthz)
	if err != nil {
		return &UnavailableError{Err: fmt.Errorf("the kubelet does not answer: %w", err)}
	}
	if status != http.StatusOK {
		return &UnavailableError{Err: fmt.Errorf("the kubelet is not healthy: %s says %d %s", c.config.Healthz, status, body)}
	}
	return nil
}

// local asks servers on this machine whose certificates are for other names, or for a CA that we are not told, as the
// FindProcess's own probes do (pkg/probe/http: InsecureSkipVerify). Nothing secret is sent.
var local = &http.Client{
	Timeout: RequestTimeout,
	Transport: &http.Transport{
		DisableKeepAlives: true, // each answer comes from the process that listens now
		TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true,                            //nolint:gosec // see above
			ClientSessionCache: tls.NewLRUClientSessionCache(8), // saves the API server a signature for each request
		},
	},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

const mostWords = 4096 // bytes of a health endpoint's answer that are read

// GetLocal sends a GET request to a server on this machine the way a kubelet probe does, without credentials or
// certificate verification. It returns the status code and the beginning of the body.
func GetLocal(ctx context.Context, url string) (int, []byte, error) {
	return get(ctx, local, url, mostWords)
}

// get treats an answer that arrives as the context ends as none: a server that hangs may finish with a 200 when the request is cancelled.
func get(ctx context.Context, client *http.Client, url string, most int64) (int, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close() //nolint:errcheck // read as far as we want it
	body, err := io.ReadAll(io.LimitReader(response.Body, most))
	if end, bounded := ctx.Deadline(); bounded && !time.Now().Before(end) { // which may be a moment before the context's own timer
		err = cmp.Or(err, context.DeadlineExceeded)
	}
	return response.StatusCode, body, cmp.Or(err, ctx.Err())
}
