package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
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

// permanentError is an error that persists until an operator fixes the kubeconfig or its permissions.
type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// statusError is a response with an HTTP error status.
type statusError struct {
	code    int
	message string
	// reason is the API server's complete message. It is not safe for display.
	reason     string
	retryAfter time.Duration
}

func (e *statusError) Error() string { return e.message }

// get reads an object or a list.
func (c *apiClient) get(ctx context.Context, path string, out any) error {
	return c.doRequest(ctx, http.MethodGet, path, nil, out)
}

// doRequest sends a request and decodes the response into out, unless out is nil. PATCH requests are merge patches.
func (c *apiClient) doRequest(ctx context.Context, method, path string, body, out any) error {
	return c.do(ctx, apiRequest{method: method, path: path, body: body}, out)
}

// apiRequest describes a request independently of the server that receives it.
type apiRequest struct {
	method string
	path   string
	body   any
	// isDryRun makes the API server authorize and admit a write without storing it.
	isDryRun bool
	// header overrides the default headers.
	header http.Header
}

// target returns the path with the query parameters of a write.
func (r apiRequest) target() string {
	if r.body == nil {
		return r.path
	}
	separator := "?"
	if strings.Contains(r.path, "?") {
		separator = "&"
	}
	target := r.path + separator + "fieldManager=perch"
	if r.isDryRun {
		target += "&dryRun=All"
	}
	return target
}

// do sends a request to the selected API server. If a server that was selected earlier has gone away, a read is
// repeated on another one. A write is repeated only if it is known not to have been applied; see isWebhookFailure.
func (c *apiClient) do(ctx context.Context, r apiRequest, out any) error {
	canRepeat := r.method == http.MethodGet && c.selected != nil && len(c.endpoints) > 1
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
		c.serverTime = serverTime
	}
	if canRepeat && !hasResponded(err) && ctx.Err() == nil {
		c.selected = nil
		return c.do(ctx, r, out)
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
func (c *apiClient) sendToOtherServers(ctx context.Context, r apiRequest, out any, webhookErr error) (time.Time, error) {
	for _, other := range c.endpoints {
		// The probe is a read, so a server that is down or that hangs does not end the search.
		if other == c.selected || other.probe(ctx, c.Node) != nil {
			continue
		}
		if serverTime, err := other.send(ctx, r, out); !isWebhookFailure(err) {
			c.selected = other
			return serverTime, err
		}
	}
	return time.Time{}, webhookErr
}

// hasResponded reports whether err is nil or comes from a working API server. A 5xx response may come from a load
// balancer instead.
func hasResponded(err error) bool {
	failure, ok := errors.AsType[*statusError](err)
	return err == nil || (ok && failure.code < http.StatusInternalServerError)
}

// send sends a request and returns the server's time, if known. The API server's error message is sanitized and
// truncated for display.
func (e *endpoint) send(ctx context.Context, r apiRequest, out any) (serverTime time.Time, err error) {
	request, err := r.build(ctx, e.url, out)
	if err != nil {
		return serverTime, err
	}
	operation := r.method + " " + r.target()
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
		if err := readResponse(response.Body, out); err != nil {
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
		failure.message += ": " + sanitize.Message(status.Message, 500)
	}
	if seconds, err := strconv.Atoi(response.Header.Get("Retry-After")); err == nil {
		failure.retryAfter = min(max(0, time.Duration(min(seconds, 3600))*time.Second), maxRetryAfter)
	}
	return serverTime, failure
}

func (r apiRequest) build(ctx context.Context, baseURL string, out any) (*http.Request, error) {
	var payload io.Reader
	if r.body != nil {
		data, err := json.Marshal(r.body)
		if err != nil {
			return nil, err
		}
		payload = bytes.NewReader(data)
	}
	request, err := http.NewRequestWithContext(ctx, r.method, baseURL+r.target(), payload)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", acceptHeader(out))
	if r.method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	} else if r.body != nil {
		request.Header.Set("Content-Type", mediaTypeJSON)
	}
	maps.Copy(request.Header, r.header)
	return request, nil
}

// explainRejection adds the fix to an authentication or authorization failure. It returns other errors unchanged.
func (c Config) explainRejection(err error) error {
	switch {
	case hasStatusCode(err, http.StatusUnauthorized):
		return &permanentError{c.explainUnauthorized(err)}
	case hasStatusCode(err, http.StatusForbidden):
		return &permanentError{c.explainForbidden(err)}
	}
	return err
}

func (c Config) explainUnauthorized(err error) error {
	if c.Kubelet != nil {
		return fmt.Errorf("%w; the kubelet's credential in %s is invalid or has expired; check journalctl -u kubelet", err, c.Kubeconfig)
	}
	err = fmt.Errorf("%w; the credential in %s is invalid or has expired; renew it (see examples/cluster/README.md)", err, c.Kubeconfig)
	// An operator's kubeconfig may have a relative path.
	if c.IsOperator {
		return err
	}
	return secretfile.WithRotationHint(err, c.Kubeconfig)
}

func (c Config) explainForbidden(err error) error {
	switch {
	case c.requiresAdmin:
		return fmt.Errorf("%w; enrollment requires the kubeconfig of a cluster administrator", err)
	case c.IsOperator:
		return fmt.Errorf("%w; this requires membership in the group perch:operators and the RBAC rules from `perch fleet enroll` or `kubectl apply -k examples/cluster`", err)
	case c.Kubelet == nil:
		return fmt.Errorf("%w; %s must use this agent's own identity, and examples/cluster must be applied", err, c.Kubeconfig)
	// The authorizers use this wording for a missing grant and for missing RBAC rules alike
	// (k8s.io/apiserver/pkg/endpoints/handlers/responsewriters, forbiddenMessage).
	case isForbiddenWith(err, `" cannot `):
		return fmt.Errorf("%w; %w: as a cluster administrator, run `%s`", err, ErrNotEnrolled, EnrollCommand(c.Node, c.Namespace))
	}
	return err
}

// isForbiddenWith reports whether err is a 403 response whose message contains text.
func isForbiddenWith(err error, text string) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && failure.code == http.StatusForbidden && strings.Contains(failure.reason, text)
}

func readResponse(body io.Reader, out any) error {
	if out == nil {
		_, _ = io.CopyN(io.Discard, body, maxDiscardBytes)
		return nil
	}
	data, err := io.ReadAll(io.LimitReader(body, maxResponseBytes))
	if err != nil {
		return err
	}
	return decodeResponse(data, out)
}

const maxRetryAfter = 10 * time.Minute

func retryAfter(err error) time.Duration {
	if failure, ok := errors.AsType[*statusError](err); ok {
		return failure.retryAfter
	}
	return 0
}

// hasStatusCode reports whether err is a response with one of the given status codes.
func hasStatusCode(err error, codes ...int) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(codes, failure.code)
}
