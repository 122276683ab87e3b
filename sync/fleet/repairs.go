package fleet

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// Against returns other nodes' objections to a commit that is to repair this one: a *rule.Refused if a node has blocked it, a *rule.NotNow if one backs
// off from it. If the cluster does not answer within seconds there is no objection: its API server may be what needs the repair.
func (t *Cluster) Against(ctx context.Context, now status.Node) error {
	bounded, cancel := context.WithTimeout(ctx, t.pace.request)
	defer cancel()
	if t.enter(bounded) != nil {
		return nil
	}
	defer t.leave()
	if t.connection.holdsBack(time.Now()) > 0 {
		return nil
	}
	err := t.against(bounded, now)
	switch {
	case err == nil, errors.As(err, new(*rule.NotNow)), errors.As(err, new(*rule.Refused)):
		t.connection.answered(0)
		return err
	case ctx.Err() != nil: // cancelled, which says nothing about the cluster
		t.connection.close()
	default:
		t.connection.failed(err, time.Now())
	}
	t.config.Log.WithError(err).Debug("whether other nodes have blocked the commit that is to repair this one cannot be asked")
	return nil
}

func (t *Cluster) against(ctx context.Context, now status.Node) error {
	c, err := t.connection.open(t.config, t.pace.request)
	if err != nil {
		return err
	}
	want := rule.Want{Node: t.config.Node, Commit: now.Wanted.Commit, Digest: now.Wanted.Digest, Place: *now.Place, Again: wantsBlocked(now, blockedBy(now)), Repairs: true}
	found, err := t.decide(ctx, c, want, nil)
	if err != nil {
		return err
	}
	return found.No
}
