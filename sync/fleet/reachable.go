package fleet

import (
	"context"
	"errors"
	"net/http"
)

// IsReachable reports whether the cluster's API server responds, even if it rejects the credential.
func IsReachable(ctx context.Context, c Config) bool {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return false
	}
	defer client.close()
	_, err = client.getNodeMetadata(ctx, c.Node)
	if err == nil {
		return true
	}
	// A 5xx response may come from a load balancer rather than from the API server.
	var statusErr *statusError
	return errors.As(err, &statusErr) && statusErr.code < http.StatusInternalServerError
}
