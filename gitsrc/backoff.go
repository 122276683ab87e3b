package gitsrc

import (
	"errors"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/go-git/go-git/v5/plumbing"
)

const (
	initialRetryDelay = 10 * time.Minute
	maxRetryDelay     = 6 * time.Hour
)

// tipBackoff tracks a tip whose download was unusable, so that an oversized repository or a corrupt pack is not
// downloaded again on every poll.
type tipBackoff struct {
	tip     plumbing.Hash
	err     error
	delays  backoff.ExponentialBackOff
	retryAt time.Time
}

// check returns an error if downloads of tip are backing off.
func (b *tipBackoff) check(tip plumbing.Hash) error {
	isExpired := time.Now().After(b.retryAt)
	if tip != b.tip || b.err == nil || isExpired {
		return nil
	}
	return fmt.Errorf("%w; will not retry the download before %s unless the repository changes",
		b.err, b.retryAt.UTC().Format(time.RFC3339))
}

// isUnusableDownload reports whether downloading the same commit again would fail in the same way.
func isUnusableDownload(err error) bool {
	return isRefusal(err) || errors.As(err, new(*LimitError)) || errors.Is(err, ErrCorrupt)
}

// recordFailure starts or doubles the backoff for tip if err shows that its download is unusable.
func (b *tipBackoff) recordFailure(tip plumbing.Hash, err error) {
	if !isUnusableDownload(err) {
		return
	}
	if tip != b.tip {
		b.tip = tip
		b.delays = backoff.ExponentialBackOff{InitialInterval: initialRetryDelay, MaxInterval: maxRetryDelay, Multiplier: 2}
	}
	b.err = err
	b.retryAt = time.Now().Add(b.delays.NextBackOff())
}
