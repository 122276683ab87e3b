package apiclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// ErrNotEnrolled reports that the cluster does not let the kubelet's credential act as the agent.
var ErrNotEnrolled = errors.New("this node is not enrolled")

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

// explainRejection adds the fix to an authentication or authorization failure. It returns other errors unchanged.
func (c Access) explainRejection(err error) error {
	switch {
	case HasStatusCode(err, http.StatusUnauthorized):
		return &permanentError{c.explainUnauthorized(err)}
	case HasStatusCode(err, http.StatusForbidden):
		return &permanentError{c.explainForbidden(err)}
	}
	return err
}

func (c Access) explainUnauthorized(err error) error {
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

func (c Access) explainForbidden(err error) error {
	switch {
	case c.RequiresAdmin:
		return fmt.Errorf("%w; enrollment requires the kubeconfig of a cluster administrator", err)
	case c.IsOperator:
		return fmt.Errorf("%w; this requires membership in the group perch:operators and the RBAC rules from `perch fleet enroll` or `kubectl apply -k examples/cluster`", err)
	case c.Kubelet == nil:
		return fmt.Errorf("%w; %s must use this agent's own identity, and examples/cluster must be applied", err, c.Kubeconfig)
	// The authorizers use this wording for a missing grant and for missing RBAC rules alike
	// (k8s.io/apiserver/pkg/endpoints/handlers/responsewriters, forbiddenMessage).
	case IsForbiddenWith(err, `" cannot `):
		return fmt.Errorf("%w; %w: as a cluster administrator, run `%s`", err, ErrNotEnrolled, EnrollCommand(c.Node, c.Namespace))
	}
	return err
}

// IsForbiddenWith reports whether err is a 403 response whose message contains text.
func IsForbiddenWith(err error, text string) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && failure.code == http.StatusForbidden && strings.Contains(failure.reason, text)
}

// IsAlreadyExists reports whether err is the response to the creation of an object whose name is taken
// (k8s.io/apimachinery/pkg/api/errors, NewAlreadyExists).
func IsAlreadyExists(err error) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && failure.code == http.StatusConflict && strings.HasSuffix(failure.reason, "already exists")
}

// HasResponded reports whether err is nil or comes from a working API server. A 5xx response may come from a load
// balancer instead.
func HasResponded(err error) bool {
	failure, ok := errors.AsType[*statusError](err)
	return err == nil || (ok && failure.code < http.StatusInternalServerError)
}

// MaxRetryAfter limits the delay that a server may request.
const MaxRetryAfter = 10 * time.Minute

// RetryAfter returns the delay that a response has requested, or 0.
func RetryAfter(err error) time.Duration {
	if failure, ok := errors.AsType[*statusError](err); ok {
		return failure.retryAfter
	}
	return 0
}

// HasStatusCode reports whether err is a response with one of the given status codes.
func HasStatusCode(err error, codes ...int) bool {
	failure, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(codes, failure.code)
}

// IsTemporary reports whether an error is one that a restarting API server, or its load balancer, causes.
func IsTemporary(err error) bool {
	if failure, ok := errors.AsType[*statusError](err); ok {
		return failure.code >= http.StatusInternalServerError || failure.code == http.StatusTooManyRequests
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return !lookup.IsNotFound
	}
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return isClosed || errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*net.OpError))
}

// EnrollCommand returns the command with which an administrator enrolls a node.
func EnrollCommand(node, namespace string) string {
	command := "perch fleet enroll " + node
	if namespace != "" && namespace != DefaultNamespace {
		command += " --namespace " + namespace
	}
	return command
}

// IsPermanent reports whether an error persists until an operator fixes the kubeconfig or its permissions.
func IsPermanent(err error) bool { return errors.As(err, new(*permanentError)) }

// NewConflictError returns the error of a write that is not sent because it would fail with a conflict.
func NewConflictError(message string) error {
	return &statusError{code: http.StatusConflict, message: message}
}
