package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
)

// deliveryResult is the result of one delivery attempt.
type deliveryResult struct {
	// err is nil if the event was delivered.
	err error
	// permanent is true if retrying the same body would fail again.
	permanent bool
	// isRejected is true if the receiver works, but accepts no event from this node.
	isRejected bool
	// retryAfter is the delay that the server requested.
	retryAfter time.Duration
}

// sendEvent posts one event. It uses a new connection each time, because notifications are rare and rotated
// certificates and secrets then take effect immediately. Errors never include secrets or the URL, which may itself be a
// secret.
func (c Config) sendEvent(ctx context.Context, o Options, e Event) deliveryResult {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout.Duration, defaultTimeout))
	defer cancel()
	request, err := c.newRequest(ctx, o, e)
	if err != nil {
		return deliveryResult{err: err}
	}
	client, err := c.NewClient()
	if err != nil {
		return deliveryResult{err: err}
	}
	if o.Transport != nil {
		client.Transport = o.Transport
	}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	if err != nil {
		return deliveryResult{err: RedactURL(err)}
	}
	_ = response.Body.Close() // The connection is not reused, so the body need not be drained.
	result := classifyResponse(response)
	isBusy := response.StatusCode == http.StatusRequestTimeout || response.StatusCode == http.StatusTooManyRequests
	result.isRejected = result.err != nil && response.StatusCode < http.StatusInternalServerError && !isBusy
	if slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusGone}, response.StatusCode) {
		result.err = secretfile.WithWhitespaceHint(result.err, c.SecretFile)
		result.err = secretfile.WithRotationHint(result.err, c.URLFile, c.SecretFile, c.BearerTokenFile)
	}
	return result
}

func (c Config) newRequest(ctx context.Context, o Options, e Event) (*http.Request, error) {
	targetURL, err := c.resolveURL()
	if err != nil {
		return nil, err
	}
	content := encodeBody(c.formatOrDefault(), cmp.Or(c.Cluster, o.DefaultCluster), o.Node, e)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, targetURL.String(), bytes.NewReader(content))
	if err != nil {
		return nil, RedactURL(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "perch/"+o.Version)
	request.Header.Set("X-Perch-Event", string(e.Kind))
	request.Header.Set("X-Perch-Delivery", e.ID)
	if c.SecretFile != "" {
		secret, err := secretfile.ReadBinary(c.SecretFile)
		if err != nil {
			return nil, fmt.Errorf("secretFile: %w", err)
		}
		mac := hmac.New(sha256.New, secret)
		mac.Write(content)
		request.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	}
	if c.BearerTokenFile != "" {
		token, err := secretfile.ReadToken(c.BearerTokenFile)
		if err != nil {
			return nil, fmt.Errorf("bearerTokenFile: %w", err)
		}
		request.Header.Set("Authorization", "Bearer "+string(token))
	}
	return request, nil
}

func (c Config) resolveURL() (*url.URL, error) {
	if c.URLFile == "" {
		return parseURL(c.URL)
	}
	rawURL, err := ReadURL(c.URLFile)
	if err != nil {
		return nil, fmt.Errorf("urlFile: %w", err)
	}
	return parseURL(string(rawURL))
}

// ReadURL reads and validates a target URL from a file.
func ReadURL(file string) ([]byte, error) {
	rawURL, err := secretfile.ReadToken(file)
	if err != nil {
		return nil, err
	}
	if _, err := parseURL(string(rawURL)); err != nil {
		return nil, fmt.Errorf("the content of %s %w", file, err)
	}
	return rawURL, nil
}

// NewClient returns an HTTP client for the target that follows no redirects and keeps no connections.
func (c Config) NewClient() (*http.Client, error) {
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := secretfile.ReadPublic(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("caFile: %w", err)
		}
		tlsConfig.RootCAs = x509.NewCertPool()
		if !tlsConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("caFile: no PEM certificates found in %q", c.CAFile)
		}
	}
	proxy, err := access.ProxyFromEnvironment()
	if err != nil {
		return nil, err
	}
	return &http.Client{
		// Do not follow redirects, because the event must go only to the configured host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:                  func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
			OnProxyConnectResponse: access.CheckProxyResponse,
			TLSClientConfig:        tlsConfig,
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: 64 << 10,
		},
	}, nil
}

// RedactURL strips the URL that net/http includes in its errors.
func RedactURL(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("request timed out")
	}
	// An error about a malformed response or redirect quotes it, and the receiver may have repeated the URL there.
	if reduced := sanitize.ReduceURLs(err.Error()); reduced != err.Error() {
		return errors.New(reduced)
	}
	return err
}

// classifyResponse converts a response to a delivery result. A rejected payload is a permanent failure. Errors caused
// by the target's configuration are retried, because an operator may fix them.
func classifyResponse(response *http.Response) deliveryResult {
	code := response.StatusCode
	failure := fmt.Errorf("server returned %d %s", code, http.StatusText(code))
	switch {
	case code >= 200 && code < 300:
		return deliveryResult{}
	case code >= 300 && code < 400:
		return deliveryResult{err: fmt.Errorf("%w: redirects are not followed; configure the final URL", failure)}
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		failure = fmt.Errorf("%w: check that secretFile or bearerTokenFile matches the receiver's configuration", failure)
	case code == http.StatusBadRequest || code == http.StatusRequestEntityTooLarge || code == http.StatusUnprocessableEntity:
		return deliveryResult{err: fmt.Errorf("%w: check that the receiver supports the configured format", failure), permanent: true}
	}
	return deliveryResult{err: failure, retryAfter: wait.ParseRetryAfter(response.Header, maxRetryAfter)}
}

// maxRetryAfter caps the delay that a server can request with Retry-After.
const maxRetryAfter = time.Hour
