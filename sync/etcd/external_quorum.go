package etcd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// HasExternalQuorum reports whether a quorum answers through one of an API server's endpoints.
func (e *Client) HasExternalQuorum(ctx context.Context, s Storage) bool {
	hasQuorum, _ := e.probeEndpoints(ctx, s)
	return hasQuorum
}

// LacksExternalQuorum reports whether none of an API server's endpoints shows a quorum for Config.Timeout, which outlasts an
// election. A credential that is rejected or unreadable says nothing about the quorum, nor does a URL that perch cannot dial.
func (e *Client) LacksExternalQuorum(ctx context.Context, s Storage) bool {
	for end := time.Now().Add(e.config.Timeout); ; {
		if hasQuorum, isKnown := e.probeEndpoints(ctx, s); hasQuorum || !isKnown {
			return false
		}
		if !time.Now().Before(end) || !wait.Sleep(ctx, time.Until(end)) {
			return ctx.Err() == nil
		}
	}
}

// probeEndpoints asks all endpoints at once for a member list that a quorum has confirmed.
func (e *Client) probeEndpoints(ctx context.Context, s Storage) (hasQuorum, isKnown bool) {
	remote, err := e.newServerDialer(s)
	if err != nil {
		return false, false
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	errs := make([]error, len(s.Endpoints))
	var requests sync.WaitGroup
	for i, endpoint := range s.Endpoints {
		requests.Go(func() {
			u, err := toDialableURL(endpoint)
			if err != nil {
				errs[i] = ErrNoEndpoint
				return
			}
			if _, errs[i] = remote.listMembers(ctx, u.String(), true); errs[i] == nil {
				cancel() // The remaining requests are no longer needed.
			}
		})
	}
	requests.Wait()
	if slices.Contains(errs, nil) {
		return true, true
	}
	err = errors.Join(errs...)
	return false, !errors.Is(err, errTLS) && !errors.Is(err, errAccessDenied) && !errors.Is(err, ErrNoEndpoint)
}
