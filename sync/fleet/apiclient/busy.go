package apiclient

import (
	"context"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// maxBusyRetries limits how often a request is repeated while the server is busy.
	maxBusyRetries = 4
	// defaultMaxBusyDelay limits the sum of the delays of one request. An API server asks for at most 32 seconds at a time
	// (k8s.io/apiserver/pkg/util/flowcontrol, maxRetryAfter).
	defaultMaxBusyDelay = 40 * time.Second
	// minBusyDelay applies to a response without Retry-After, which may come from a proxy.
	minBusyDelay = time.Second
)

// IsBusy reports whether a server has turned a request away without processing it, and expects it again. An API server that is
// shutting down responds with 503 and Retry-After (k8s.io/apiserver/pkg/server/filters, WithWaitGroup).
func IsBusy(err error) bool {
	isStopping := HasStatusCode(err, http.StatusServiceUnavailable) && RetryAfter(err) > 0
	return isStopping || HasStatusCode(err, http.StatusTooManyRequests)
}

// retryWhileBusy calls send again after the delay that a busy server requests. This is also safe for a write, because that
// server has not applied it. If the server requests too long a delay, its response is returned at once.
func retryWhileBusy(ctx context.Context, maxDelay time.Duration, send func() error) error {
	var total time.Duration
	for retries := 0; ; retries++ {
		err := send()
		if !IsBusy(err) || retries == maxBusyRetries {
			return err
		}
		delay := max(RetryAfter(err), minBusyDelay)
		total += delay
		if total > maxDelay || !wait.Sleep(ctx, delay) {
			return err
		}
	}
}
