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

// mostAnswer bounds what is read of an answer that is not needed, in bytes; one that is not read to its end costs the connection. mostStatus is of
// an error, mostList of a list: 5,000 Nodes with many images each are far below it.
const (
	mostAnswer = 64 << 10
	mostStatus = 4 << 10
	mostList   = 256 << 20
)

// permanentError does not end by itself: somebody has to repair the kubeconfig or its rights.
type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// statusError is an answer with an error code.
type statusError struct {
	code  int
	text  string
	after time.Duration
}

func (e *statusError) Error() string { return e.text }

// get reads an object or a list.
func (c *client) get(ctx context.Context, path string, to any) error {
	return c.ask(ctx, http.MethodGet, path, nil, to)
}

// ask sends a request, and reads the answer into what to points at; nil: it is not needed. A patch is a merge patch.
func (c *client) ask(ctx context.Context, method, path string, body, to any) error {
	var sent io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return err
		}
		sent, path = bytes.NewReader(data), path+"?fieldManager=perch"
	}
	request, err := http.NewRequestWithContext(ctx, method, c.base+path, sent)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", formOf(to))
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	} else if body != nil {
		request.Header.Set("Content-Type", asJSON)
	}
	return c.send(request, path, to)
}

// send sends a request. What the API server says of an error is for people, and bounded.
func (c *client) send(request *http.Request, path string, to any) error {
	method := request.Method
	response, err := c.http.Do(request)
	if err != nil {
		if named, is := errors.AsType[*url.Error](err); is {
			err = named.Err
		}
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	defer response.Body.Close() //nolint:errcheck // only read
	if at, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		c.clock = at
	}
	if response.StatusCode/100 == 2 {
		if err := read(response.Body, to); err != nil {
			return fmt.Errorf("%s %s: read the answer: %w", method, path, err)
		}
		return nil
	}
	said, _ := io.ReadAll(io.LimitReader(response.Body, mostStatus)) // an answer that breaks off has its status all the same
	failure := &statusError{code: response.StatusCode, text: fmt.Sprintf("%s %s: %d %s", method, path, response.StatusCode, http.StatusText(response.StatusCode))}
	var status metav1.Status
	if decode(said, &status) == nil && status.Message != "" {
		failure.text += ": " + sanitize.Message(status.Message, 500)
	}
	if seconds, err := strconv.Atoi(response.Header.Get("Retry-After")); err == nil {
		failure.after = min(max(0, time.Duration(min(seconds, 3600))*time.Second), longestRetryAfter)
	}
	switch {
	case response.StatusCode == http.StatusUnauthorized:
		err = fmt.Errorf("%w; the credential in %s is not known there, or has expired: renew it (examples/cluster/README.md)", failure, c.Kubeconfig)
		if !c.Operator { // whose kubeconfig may have a relative path
			err = secretfile.Refused(err, c.Kubeconfig)
		}
		return &permanentError{err}
	case response.StatusCode == http.StatusForbidden && c.Operator:
		return &permanentError{fmt.Errorf("%w; members of the group perch:operators may do that once examples/cluster is applied: kubectl apply -k examples/cluster", failure)}
	case response.StatusCode == http.StatusForbidden:
		return &permanentError{fmt.Errorf("%w; %s has to be of this agent's own identity, and examples/cluster applied", failure, c.Kubeconfig)}
	}
	return failure
}

func read(answer io.Reader, to any) error {
	if to == nil {
		_, _ = io.CopyN(io.Discard, answer, mostAnswer)
		return nil
	}
	data, err := io.ReadAll(io.LimitReader(answer, mostList))
	if err != nil {
		return err
	}
	return decode(data, to)
}

const longestRetryAfter = 10 * time.Minute

func retryAfter(err error) time.Duration {
	if failure, is := errors.AsType[*statusError](err); is {
		return failure.after
	}
	return 0
}

// answered reports whether an error is an answer with one of these codes.
func answered(err error, codes ...int) bool {
	failure, is := errors.AsType[*statusError](err)
	return is && slices.Contains(codes, failure.code)
}
