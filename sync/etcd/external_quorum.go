package etcd

import (
	"context"
	"errors"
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
	members, locateErr := e.locateEndpoints(s)
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	first, errs := wait.First(ctx, len(members), 0, func(ctx context.Context, i int) error {
		_, err := members[i].dialer.listMembers(ctx, members[i].endpoint, true)
		return err
	})
	if first >= 0 {
		return true, true
	}
	err := errors.Join(errs...)
	return false, locateErr == nil && !errors.Is(err, errTLS) && !errors.Is(err, errAccessDenied)
}
