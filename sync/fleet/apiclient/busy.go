package apiclient

import (
	"context"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// maxBusyRetries limits how often a request is repeated after a 429 response.
	maxBusyRetries = 4
	// defaultMaxBusyDelay limits the sum of the delays of one request. An API server asks for at most 32 seconds at a time
	// (k8s.io/apiserver/pkg/util/flowcontrol, maxRetryAfter).
	defaultMaxBusyDelay = 40 * time.Second
	// minBusyDelay applies to a response without Retry-After, which may come from a proxy.
	minBusyDelay = time.Second
)

// retryWhileBusy calls send again after the delay that a 429 response requests. This is also safe for a write, because a server
// that responds with 429 has not applied it. If the server requests too long a delay, its response is returned at once.
func retryWhileBusy(ctx context.Context, maxDelay time.Duration, send func() error) error {
	var total time.Duration
	for retries := 0; ; retries++ {
		err := send()
		if !HasStatusCode(err, http.StatusTooManyRequests) || retries == maxBusyRetries {
			return err
		}
		delay := max(RetryAfter(err), minBusyDelay)
		total += delay
		if total > maxDelay || !wait.Sleep(ctx, delay) {
			return err
		}
	}
}
