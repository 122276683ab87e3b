package fleet

import (
	"context"
	"errors"
	"net/http"
)

// Answers reports whether the cluster's API server answers, even if it refuses this credential.
func Answers(ctx context.Context, c Config) bool {
	client, err := connect(c, usual.request)
	if err != nil {
		return false
	}
	defer client.close()
	_, err = client.metadata(ctx, c.Node)
	var said *statusError
	return err == nil || errors.As(err, &said) && said.code < http.StatusInternalServerError // else a load balancer may have said it
}
