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
	"strconv"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// attempt is the result of one attempt.
type attempt struct {
	err        error         // nil: delivered
	permanent  bool          // the same body would fail again
	retryAfter time.Duration // for how long the server asks to wait
}

// send posts one event over a new connection: notifications are rare, and renewed certificates and secrets count at once. It
// does not read the response's body. No error holds a secret, nor the URL, which may be one.
func (c Config) send(ctx context.Context, o Options, e Event) attempt {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout.Duration, defaultTimeout))
	defer cancel()
	request, err := c.request(ctx, o.Node, o.Version, e)
	if err != nil {
		return attempt{err: err}
	}
	client, err := c.client()
	if err != nil {
		return attempt{err: err}
	}
	if o.Transport != nil {
		client.Transport = o.Transport
	}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	if err != nil {
		return attempt{err: withoutURL(err)}
	}
	_ = response.Body.Close() // a connection of its own: nothing is lost by not reading it
	got := attemptOf(response)
	if slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusGone}, response.StatusCode) {
		got.err = secretfile.Refused(got.err, c.URLFile, c.SecretFile, c.BearerTokenFile)
	}
	return got
}

func (c Config) request(ctx context.Context, node, version string, e Event) (*http.Request, error) {
	to, err := c.url()
	if err != nil {
		return nil, err
	}
	content := body(c.format(), node, e)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(content))
	if err != nil {
		return nil, withoutURL(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "perch/"+version)
	request.Header.Set("X-Perch-Event", string(e.Kind))
	request.Header.Set("X-Perch-Delivery", e.ID)
	if c.SecretFile != "" {
		secret, err := secretfile.Read(c.SecretFile)
		if err != nil {
			return nil, fmt.Errorf("secretFile: %w", err)
		}
		mac := hmac.New(sha256.New, secret)
		mac.Write(content)
		request.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	}
	if c.BearerTokenFile != "" {
		token, err := secretfile.Read(c.BearerTokenFile)
		if err != nil {
			return nil, fmt.Errorf("bearerTokenFile: %w", err)
		}
		request.Header.Set("Authorization", "Bearer "+string(token))
	}
	return request, nil
}

func (c Config) url() (*url.URL, error) {
	if c.URLFile == "" {
		return parseURL(c.URL)
	}
	text, err := ReadURL(c.URLFile)
	if err != nil {
		return nil, fmt.Errorf("urlFile: %w", err)
	}
	return parseURL(string(text))
}

// ReadURL reads a file with a URL to post to.
func ReadURL(file string) ([]byte, error) {
	text, err := secretfile.Read(file)
	if err != nil {
		return nil, err
	}
	if _, err := parseURL(string(text)); err != nil {
		return nil, fmt.Errorf("what is in %s %w", file, err)
	}
	return text, nil
}

func (c Config) client() (*http.Client, error) {
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := secretfile.ReadPublic(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("caFile: %w", err)
		}
		trust.RootCAs = x509.NewCertPool()
		if !trust.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("caFile: file %q: holds no PEM certificate", c.CAFile)
		}
	}
	proxy, err := access.Proxy()
	if err != nil {
		return nil, err
	}
	return &http.Client{
		// Redirects are not followed: the event is for the configured host only.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:                  func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
			OnProxyConnectResponse: access.ProxyAnswered,
			TLSClientConfig:        trust,
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: 64 << 10,
		},
	}, nil
}

// withoutURL removes the URL that net/http puts before its errors.
func withoutURL(err error) error {
	if named, is := errors.AsType[*url.Error](err); is {
		err = named.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("there was no answer in time")
	}
	return err
}

// attemptOf judges a response. If the event itself is refused, it is not tried again. If the target's settings are wrong, it is:
// somebody may correct them.
func attemptOf(response *http.Response) attempt {
	code := response.StatusCode
	failure := fmt.Errorf("the answer is %d %s", code, http.StatusText(code))
	switch {
	case code >= 200 && code < 300:
		return attempt{}
	case code >= 300 && code < 400:
		return attempt{err: fmt.Errorf("%w, a redirect, which is not followed: write down where it leads to", failure)}
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		failure = fmt.Errorf("%w: compare secretFile or bearerTokenFile with what the receiver expects", failure)
	case code == http.StatusBadRequest || code == http.StatusRequestEntityTooLarge || code == http.StatusUnprocessableEntity:
		return attempt{err: fmt.Errorf("%w: does the receiver understand this format?", failure), permanent: true}
	}
	return attempt{err: failure, retryAfter: retryAfter(response.Header.Get("Retry-After"), time.Now())}
}

// longestRetryAfter bounds what a server may ask for.
const longestRetryAfter = time.Hour

func retryAfter(header string, now time.Time) time.Duration {
	wait := time.Duration(0)
	if seconds, err := strconv.Atoi(header); err == nil {
		wait = time.Duration(min(max(seconds, 0), int(longestRetryAfter/time.Second))) * time.Second
	} else if at, err := http.ParseTime(header); err == nil {
		wait = at.Sub(now)
	}
	return min(max(wait, 0), longestRetryAfter)
}
