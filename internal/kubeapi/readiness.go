package kubeapi

import (
	"context"
	"net/http"
	"regexp"
)

// failedCheckPattern matches a line of handleRootHealth in k8s.io/apiserver/pkg/server/healthz.
var failedCheckPattern = regexp.MustCompile(`(?m)^\[-\]([\w./-]{1,100})`)

// ListFailedChecks returns the names of the readiness checks that an API server fails. The list is empty only if the
// server is ready. A response that lists no checks is a *StatusError.
func (c Client) ListFailedChecks(ctx context.Context) ([]string, error) {
	var response rawResponse
	if err := c.Get(ctx, "/readyz?verbose", &response); err != nil || response.status == http.StatusOK {
		return nil, err
	}
	var names []string
	for _, match := range failedCheckPattern.FindAllSubmatch(response.body, -1) {
		names = append(names, string(match[1]))
	}
	if len(names) == 0 {
		return nil, &StatusError{Code: response.status}
	}
	return names, nil
}
