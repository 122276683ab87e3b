package fleet

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	minPollInterval = 2 * time.Second
	// pollIntervalPerNode keeps the load on the API server constant as the fleet grows, because Inspect reads every Node.
	pollIntervalPerNode = 20 * time.Millisecond
)

// PollInterval returns the least time that a client should wait before it inspects the fleet again.
func (f Fleet) PollInterval() time.Duration {
	return max(minPollInterval, time.Duration(len(f.Members))*pollIntervalPerNode)
}

// IsTemporary reports whether an error of Inspect is one that a restarting API server, or its load balancer, causes.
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
