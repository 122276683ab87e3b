package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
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
	code       int
	message    string
	retryAfter time.Duration
}

func (e *statusError) Error() string { return e.message }

// get reads an object or a list.
func (c *apiClient) get(ctx context.Context, path string, out any) error {
	return c.doRequest(ctx, http.MethodGet, path, nil, out)
}

// doRequest sends a request and decodes the response into out, unless out is nil. PATCH requests are merge patches.
func (c *apiClient) doRequest(ctx context.Context, method, path string, body, out any) error {
	var payload io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return err
		}
		payload = bytes.NewReader(data)
		path += "?fieldManager=perch"
	}
	request, err := http.NewRequestWithContext(ctx, method, c.baseURL+path, payload)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", acceptHeader(out))
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	} else if body != nil {
		request.Header.Set("Content-Type", mediaTypeJSON)
	}
	return c.send(request, path, out)
}

// send sends a prepared request. The API server's error message is sanitized and truncated for display.
func (c *apiClient) send(request *http.Request, path string, out any) error {
	method := request.Method
	response, err := c.http.Do(request)
	if err != nil {
		if urlErr, ok := errors.AsType[*url.Error](err); ok {
			err = urlErr.Err
		}
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	if serverTime, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		c.serverTime = serverTime
	}
	if response.StatusCode/100 == 2 {
		if err := readResponse(response.Body, out); err != nil {
			return fmt.Errorf("%s %s: read response: %w", method, path, err)
		}
		return nil
	}
	// The status code is still meaningful if the body is truncated.
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	failure := &statusError{code: response.StatusCode, message: fmt.Sprintf("%s %s: %d %s", method, path, response.StatusCode, http.StatusText(response.StatusCode))}
	var status metav1.Status
	if decodeResponse(body, &status) == nil && status.Message != "" {
		failure.message += ": " + sanitize.Message(status.Message, 500)
	}
	if seconds, err := strconv.Atoi(response.Header.Get("Retry-After")); err == nil {
		failure.retryAfter = min(max(0, time.Duration(min(seconds, 3600))*time.Second), maxRetryAfter)
	}
	switch {
	case response.StatusCode == http.StatusUnauthorized:
		err = fmt.Errorf("%w; the credential in %s is invalid or has expired; renew it (see examples/cluster/README.md)", failure, c.Kubeconfig)
		// An operator's kubeconfig may have a relative path.
		if !c.IsOperator {
			err = secretfile.WithRotationHint(err, c.Kubeconfig)
		}
		return &permanentError{err}
	case response.StatusCode == http.StatusForbidden && c.IsOperator:
		return &permanentError{fmt.Errorf("%w; this requires membership in the group perch:operators and the RBAC rules from `kubectl apply -k examples/cluster`", failure)}
	case response.StatusCode == http.StatusForbidden:
		return &permanentError{fmt.Errorf("%w; %s must use this agent's own identity, and examples/cluster must be applied", failure, c.Kubeconfig)}
	}
	return failure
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
