package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// view is what an agent has read of its fleet for one commit. It reads no more than the decision needs, since a thousand nodes may be waiting. Parts
// that did not stop the node are read again only just before it goes.
type view struct {
	rule.Fleet
	commit, group string        // that the node wants, and its own
	since         time.Time     // it asked for the first time
	found         rule.Decision // the last one

	members time.Time // when they were read
	behind  int       // nodes of the group just before, as far as was read,
	moved   time.Time // since when there are so many
}

const oldestMembers = 30 * time.Second

// decide reads parts of the fleet until the rule can decide. On the way it publishes which commit this node asks for.
func (t *Cluster) decide(ctx context.Context, c *client, want rule.Want, next published) (rule.Decision, error) {
	v := &t.view
	v.refresh(want, time.Now())
	want.Since = v.since
	v.found = rule.Decision{Group: v.found.Group} // if a request fails, the next time goes on from here
	if v.Read&rule.Members != 0 {                 // nothing else matters as long as nobody has released a slot
		if err := t.read(ctx, c, want, rule.Slots); err != nil {
			return v.found, err
		}
		if d := rule.Decide(want, &v.Fleet); d.Full {
			v.found = d
			return d, nil
		}
		v.Read &^= rule.Operators | rule.Blocked | rule.Members
	}
	for {
		d := rule.Decide(want, &v.Fleet)
		if d.Missing == 0 {
			v.found = d
			v.pace(want)
			if d.Group != "" { // nobody of the own group could go
				clear(v.Chances)
			}
			for _, name := range d.Ahead {
				if _, known := v.Chances[name]; !known {
					v.Chances[name] = v.Now
				}
			}
			return d, nil
		}
		if d.Missing > rule.Past && !want.Repairs { // a refused request is not published
			if err := t.patchNode(ctx, c, next); answered(err, http.StatusNotFound) {
				return d, &rule.NotNow{After: noNode, Reason: fmt.Sprintf("commit %.12s waits: the cluster has no Node %s, so it gets no rollout slot either; its kubelet registers it when it starts, and node.name has to be the kubelet's",
					want.Commit, want.Node)}
			} else if err != nil {
				return d, err
			}
		}
		if err := t.read(ctx, c, want, d.Missing); err != nil {
			return d, err
		}
	}
}

// refresh forgets the part that stopped the node last time, and the parts that must be fresh for it to go.
func (v *view) refresh(want rule.Want, now time.Time) {
	if v.commit != want.Commit || v.group != want.Place.Group.Name {
		*v = view{commit: want.Commit, group: want.Place.Group.Name, since: now}
		v.Groups, v.Gone, v.Chances = map[string]rule.Group{}, map[string]bool{}, map[string]time.Time{}
	}
	v.Now, v.Broken = now, nil // the slots are read again for blocks of deleted Nodes: the commit may run there by now
	var wait *rule.NotNow
	switch {
	case want.Repairs: // this is asked seldom
		v.Read = 0
	case v.found.Full && now.Sub(v.members) < oldestMembers:
		v.Read &^= rule.Slots | rule.Others | rule.Last
	case v.found.Part == rule.Members, v.found.No == nil: // another node may have been faster
		v.Read &= rule.Past | rule.Behind | rule.Nearest
	case errors.As(v.found.No, &wait) && wait.Soaks: // which nothing shortens
		v.Read &= rule.Past | rule.Nearest
	case v.found.Part > rule.Past:
		v.Read &= rule.Past
	default:
		v.Read = 0
	}
}

// When to check the earlier groups again: seldom, unless the one just before the node's own is changing. Then the wait grows with the time since that
// group last made progress.
const (
	whileFar    = 30 * time.Second
	whileNear   = 3 * time.Second
	longestNear = 20 * time.Second
)

func (v *view) pace(want rule.Want) {
	var wait *rule.NotNow
	if v.found.Part != rule.Behind || !errors.As(v.found.No, &wait) {
		return
	}
	wait.After = whileFar
	if before := want.Place.Before; v.found.Group != before[len(before)-1].Name {
		return
	}
	if behind := len(v.Behind); behind != v.behind {
		v.behind, v.moved = behind, v.Now
	}
	wait.After = min(max(v.Now.Sub(v.moved)/4, whileNear), longestNear)
}
