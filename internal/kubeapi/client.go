// Package kubeapi sends single requests to an API server with net/http. It lets a node examine an API server during a change
// without depending on an API client, which would retry, cache and run credential plugins.
package kubeapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	requestTimeout   = 5 * time.Second
	maxResponseBytes = 4 << 20
	maxMessageBytes  = 300
)

// Client sends requests to one server. Every request has its own connection, and uses no proxy.
type Client struct {
	URL string
	TLS *tls.Config
	// Token is sent only if the URL has the scheme https.
	Token string
	// Accept replaces the default media type, which is JSON.
	Accept string
	// Timeout replaces the default limit of a request, which is five seconds.
	Timeout time.Duration

	// address, if not empty, is the host:port to connect to in place of the host in URL.
	address string
}

// rawResponse receives a response, whatever its status.
type rawResponse struct {
	status int
	body   []byte
}

// StatusError is a response with a status other than 2xx.
type StatusError struct {
	Code int
	// Message is the server's explanation. It is safe to display.
	Message string
}

func (e *StatusError) Error() string {
	status := fmt.Sprintf("%d %s", e.Code, http.StatusText(e.Code))
	if e.Message == "" || e.Message == http.StatusText(e.Code) {
		return status
	}
	return status + ": " + e.Message
}

// StatusCode returns the status of the response that caused an error, or zero if there was none.
func StatusCode(err error) int {
	if statusErr, ok := errors.AsType[*StatusError](err); ok {
		return statusErr.Code
	}
	return 0
}

// IsUntrusted reports whether the client has rejected the server's certificate.
func IsUntrusted(err error) bool { return errors.As(err, new(*tls.CertificateVerificationError)) }

// IsNotFound reports whether the server does not have the requested object.
func IsNotFound(err error) bool { return StatusCode(err) == http.StatusNotFound }

// IsDenied reports whether the server has rejected the client's credential or request.
func IsDenied(err error) bool {
	return StatusCode(err) == http.StatusUnauthorized || StatusCode(err) == http.StatusForbidden
}

// Get reads an object into out, unless out is nil.
func (c Client) Get(ctx context.Context, path string, out any) error {
	return c.do(ctx, http.MethodGet, path, nil, out)
}

// Post sends an object, and reads the response into out, unless out is nil.
func (c Client) Post(ctx context.Context, path string, object, out any) error {
	body, err := json.Marshal(object)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, path, body, out)
}

func (c Client) do(ctx context.Context, method, path string, body []byte, out any) error {
	request, err := http.NewRequestWithContext(ctx, method, c.URL+path, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL of the server is invalid") // The error quotes the URL, which may come from a Secret.
	}
	request.Header.Set("Accept", cmp.Or(c.Accept, "application/json, */*"))
	request.Header.Set("User-Agent", "perch")
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	// Like client-go, this sends no token in clear text (k8s.io/client-go/tools/clientcmd, DirectClientConfig.ClientConfig).
	if c.Token != "" && request.URL.Scheme == "https" {
		request.Header.Set("Authorization", "Bearer "+c.Token)
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, cmp.Or(c.address, address))
	}
	client := http.Client{
		Timeout:       cmp.Or(c.Timeout, requestTimeout),
		Transport:     &http.Transport{DialContext: dial, TLSClientConfig: c.TLS, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return urlErr.Err
	} else if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	if raw, isRaw := out.(*rawResponse); isRaw {
		raw.status = response.StatusCode
		raw.body, err = io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
		return err
	}
	content := json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes))
	if response.StatusCode/100 != 2 {
		var status struct {
			Message string `json:"message"`
		}
		_ = content.Decode(&status) // The code is meaningful without a message.
		// An API server quotes the URL of a webhook that fails, which it may have read from a Secret.
		return &StatusError{Code: response.StatusCode, Message: sanitize.Message(sanitize.ReduceURLs(status.Message), maxMessageBytes)}
	}
	if out == nil {
		return nil
	}
	return content.Decode(out)
}
