package apiclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
)

// These constants limit how much of a response is read.
const (
	// maxDiscardBytes applies to an unneeded response, which is drained so that the connection can be reused.
	maxDiscardBytes = 64 << 10
	// maxErrorBytes applies to an error response.
	maxErrorBytes = 4 << 10
	// maxResponseBytes applies to all other responses. A list of 5,000 Nodes with many images each is far smaller.
	maxResponseBytes = 256 << 20
)

// Get reads an object or a list.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.DoRequest(ctx, http.MethodGet, path, nil, out)
}

// DoRequest sends a request and decodes the response into out, unless out is nil. PATCH requests are merge patches.
func (c *Client) DoRequest(ctx context.Context, method, path string, body, out any) error {
	return c.Do(ctx, Request{Method: method, Path: path, Body: body}, out)
}

// Request describes a request independently of the server that receives it.
type Request struct {
	Method string
	Path   string
	Body   any
	// IsDryRun makes the API server authorize and admit a write without storing it.
	IsDryRun bool
	// Header overrides the default headers.
	Header http.Header
	// MaxResponseBytes replaces the default limit if it is not zero.
	MaxResponseBytes int64
}

// target returns the path with the query parameters of a write.
func (r Request) target() string {
	if r.Body == nil {
		return r.Path
	}
	separator := "?"
	if strings.Contains(r.Path, "?") {
		separator = "&"
	}
	target := r.Path + separator + "fieldManager=perch"
	if r.IsDryRun {
		target += "&dryRun=All"
	}
	return target
}

// Do sends a request, and decodes the response into out, unless out is nil.
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	if c.WaitsWhenBusy {
		maxDelay := cmp.Or(c.MaxBusyDelay, defaultMaxBusyDelay)
		return retryWhileBusy(ctx, maxDelay, func() error { return c.sendToSelectedServer(ctx, r, out) })
	}
	return c.sendToSelectedServer(ctx, r, out)
}

// sendToSelectedServer sends a request to the selected API server. If a server that was selected earlier has gone away,
// a read is repeated on another one. A write is repeated only if it is known not to have been applied; see isWebhookFailure.
func (c *Client) sendToSelectedServer(ctx context.Context, r Request, out any) error {
	canRepeat := r.Method == http.MethodGet && c.selected != nil && len(c.endpoints) > 1
	if c.selected == nil {
		var err error
		if c.selected, err = c.selectEndpoint(ctx); err != nil {
			return err
		}
	}
	serverTime, err := c.selected.send(ctx, r, out)
	if isWebhookFailure(err) {
		serverTime, err = c.sendToOtherServers(ctx, r, out, err)
	}
	if !serverTime.IsZero() {
		c.ServerTime = serverTime
	}
	if canRepeat && !HasResponded(err) && ctx.Err() == nil {
		c.selected = nil
		return c.sendToSelectedServer(ctx, r, out)
	}
	return c.explainRejection(err)
}

// isWebhookFailure reports whether an API server has rejected a write because it could not call a webhook. Admission precedes
// storage, so that write was not applied, unlike one that may have timed out. The text is from ErrCallingWebhook in
// k8s.io/apiserver/pkg/util/webhook.
func isWebhookFailure(err error) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && failure.code == http.StatusInternalServerError && strings.Contains(failure.reason, "failed calling webhook")
}

// sendToOtherServers repeats a write on the other API servers in turn, because a commit may have cut only some of them off
// from a webhook. It selects the first one that does not fail in that way, and returns webhookErr if there is none.
func (c *Client) sendToOtherServers(ctx context.Context, r Request, out any, webhookErr error) (time.Time, error) {
	remaining := slices.Clone(c.endpoints)
	for other := c.selected; ; {
		remaining = slices.DeleteFunc(remaining, func(e *endpoint) bool { return e == other })
		// The probe is a read, so a server that is down or that hangs does not end the search.
		other, _ = findEndpoint(ctx, remaining, func(ctx context.Context, e *endpoint) error { return e.probe(ctx, c.Node) })
		if other == nil {
			return time.Time{}, webhookErr
		}
		if serverTime, err := other.send(ctx, r, out); !isWebhookFailure(err) {
			c.selected = other
			return serverTime, err
		}
	}
}

// send sends a request and returns the server's time, if known. The API server's error message is sanitized and
// truncated for display.
func (e *endpoint) send(ctx context.Context, r Request, out any) (serverTime time.Time, err error) {
	request, err := r.build(ctx, e.url, out)
	if err != nil {
		return serverTime, err
	}
	operation := r.Method + " " + r.target()
	response, err := e.http.Do(request)
	if err != nil {
		if urlErr, ok := errors.AsType[*url.Error](err); ok {
			err = urlErr.Err
		}
		return serverTime, fmt.Errorf("%s: %w", operation, err)
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	serverTime, _ = http.ParseTime(response.Header.Get("Date"))
	if response.StatusCode/100 == 2 {
		if err := readResponse(http.MaxBytesReader(nil, response.Body, cmp.Or(r.MaxResponseBytes, maxResponseBytes)), out); err != nil {
			return serverTime, fmt.Errorf("%s: read response: %w", operation, err)
		}
		return serverTime, nil
	}
	// The status code is still meaningful if the body is truncated.
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	failure := &statusError{code: response.StatusCode, message: fmt.Sprintf("%s: %d %s", operation, response.StatusCode, http.StatusText(response.StatusCode))}
	var status metav1.Status
	if decodeResponse(body, &status) == nil && status.Message != "" {
		failure.reason = status.Message
		failure.message += ": " + sanitize.Message(reduceWebhookURLs(status.Message), 500)
	}
	failure.retryAfter = wait.ParseRetryAfter(response.Header, MaxRetryAfter)
	return serverTime, failure
}

// deniedUserPattern matches the start of a denial, up to the end of the user's name
// (k8s.io/apiserver/pkg/endpoints/handlers/responsewriters, forbiddenMessage).
var deniedUserPattern = regexp.MustCompile(`^[^:]*forbidden: User "[^"]*" cannot `)

// reduceWebhookURLs shortens the URLs in an API server's message, which quotes that of a failing webhook, and may have read it from
// a Secret. The name of a denied user stays whole, because that of an OIDC user is ISSUER#SUBJECT by default.
func reduceWebhookURLs(message string) string {
	denial := deniedUserPattern.FindString(message)
	return denial + sanitize.ReduceURLs(message[len(denial):])
}

func (r Request) build(ctx context.Context, baseURL string, out any) (*http.Request, error) {
	var payload io.Reader
	if r.Body != nil {
		data, err := json.Marshal(r.Body)
		if err != nil {
			return nil, err
		}
		payload = bytes.NewReader(data)
	}
	request, err := http.NewRequestWithContext(ctx, r.Method, baseURL+r.target(), payload)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", acceptHeader(out))
	if r.Method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	} else if r.Body != nil {
		request.Header.Set("Content-Type", mediaTypeJSON)
	}
	maps.Copy(request.Header, r.Header)
	return request, nil
}

func readResponse(body io.Reader, out any) error {
	if out == nil {
		_, _ = io.CopyN(io.Discard, body, maxDiscardBytes)
		return nil
	}
	data, err := io.ReadAll(body)
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("it exceeds %d bytes", tooLarge.Limit)
	}
	if err != nil {
		return err
	}
	return decodeResponse(data, out)
}
