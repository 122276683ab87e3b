package etcd

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/version"
)

// These tests cover the requests that any of several members can answer.

var (
	fiveIDs      = []uint64{1, 2, 3, 4, 5}
	fiveFollow   = leaders{1: 5, 2: 5, 3: 5, 4: 5, 5: 5}
	otherMembers = []Member{newKnownMember(2), newKnownMember(3), newKnownMember(4), newKnownMember(5)}
)

func newKnownMember(id uint64) Member {
	return Member{ID: id, Name: fmt.Sprint("n", id), ClientURLs: []string{fmt.Sprintf("http://192.0.2.%d:2379", id)}}
}

func TestClient_QueriesAnExternalEtcdPastAHungEndpoint(t *testing.T) {
	for name, test := range map[string]struct {
		cluster    splitCluster
		wantSource string
		wantQuorum bool
		// maxTime includes one timeout for the status of a member that hangs.
		maxTime time.Duration
	}{
		"the first hangs":      {splitCluster{leaders: allFollow, errs: localHangs}, "n2", true, 6 * time.Second},
		"the first is stalled": {splitCluster{leaders: allFollow, stalled: 1}, "n2", true, time.Second},
		"none has a quorum":    {splitCluster{leaders: leaders{2: 0, 3: 0}}, "n2", false, 6 * time.Second},
	} {
		scenario{cluster: test.cluster}.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			ctx, cancel := context.WithTimeout(ctx, test.maxTime)
			defer cancel()
			status, err := client.externalStatus(ctx, newExternalStorage(externalServers))
			if err != nil || status.Source().Name != test.wantSource || status.HasQuorum != test.wantQuorum {
				t.Errorf("externalStatus() = %+v, %v; want the source %s, and a quorum: %t", status, err, test.wantSource, test.wantQuorum)
			}
		})
	}
}

func TestClient_LocksPastAHungMember(t *testing.T) {
	for name, test := range map[string]struct {
		cluster splitCluster
		want    error
	}{
		"two members hang":            {cluster: splitCluster{leaders: fiveFollow, errs: map[uint64]error{1: errNoResponse, 2: errNoResponse}}},
		"the local member is stalled": {cluster: splitCluster{leaders: fiveFollow, stalled: 1}},
		"only a stalled member runs":  {cluster: splitCluster{leaders: leaders{1: 2}, stalled: 1}, want: ErrLockUnknown},
		"no member has a leader":      {cluster: splitCluster{leaders: noneFollows}, want: ErrNoLeader},
	} {
		scenario{cluster: test.cluster}.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			start := time.Now()
			err := client.TryLock(ctx, newLocalPod(), otherMembers)
			if !errors.Is(err, test.want) || (err == nil && time.Since(start) > time.Second) {
				t.Errorf("TryLock() = %v after %s, want %v, and a lock within a second", err, time.Since(start), test.want)
			}
		})
	}
}

func TestClient_CountsVotesPastHungMembers(t *testing.T) {
	errs := map[uint64]error{1: errTLS, 2: errNoResponse, 3: errNoResponse}
	twoHang := scenario{cluster: splitCluster{leaders: fiveFollow, ids: fiveIDs, errs: errs}}
	twoHang.run(t, "the count ends before the restart lock expires", func(ctx context.Context, t *testing.T, client *Client) {
		ctx, cancel := context.WithTimeout(ctx, LockDuration/2)
		defer cancel()
		votes, err := client.CountVotes(ctx, newLocalPod(), nil, Membership{Local: 1, Members: otherMembers})
		if err != nil || !votes.NeedsMember() {
			t.Errorf("CountVotes() = %v, %v; want a quorum that needs the member", votes, err)
		}
	})
}

func TestClient_FindsAQuorumPastAStalledMember(t *testing.T) {
	cluster := splitCluster{leaders: leaders{1: 0, 2: 5, 3: 5, 4: 5, 5: 5}, staleIDs: fiveIDs, ids: fiveIDs, stalled: 2}
	scenario{cluster: cluster}.run(t, "a member that is cut off may restart", func(ctx context.Context, t *testing.T, client *Client) {
		if objections, err := client.CheckRestart(ctx, newLocalPod(), newLocalPod()); err != nil || len(objections) > 0 {
			t.Errorf("CheckRestart() = %v, %v; want no objection", objections, err)
		}
	})
}

func TestClient_SeeksNoQuorumAmongMembersWithoutALeader(t *testing.T) {
	outage := scenario{cluster: splitCluster{leaders: noneFollows}}
	outage.run(t, "a repair does not wait for another timeout", func(ctx context.Context, t *testing.T, client *Client) {
		start := time.Now()
		objections, err := client.CheckRestart(ctx, newLocalPod(), newLocalPod())
		if took := time.Since(start); err != nil || len(objections) > 0 || took >= 3*client.config.Timeout {
			t.Errorf("CheckRestart() = %v, %v after %s; want no objection after two timeouts", objections, err, took)
		}
	})
}

func TestClient_ChecksAMigrationPastAHungURL(t *testing.T) {
	cluster := splitCluster{leaders: fiveFollow, errs: map[uint64]error{4: errNoResponse}}
	scenario{cluster: cluster}.run(t, "the member responds at its old URL", func(ctx context.Context, t *testing.T, client *Client) {
		next := newLocalPod("--listen-client-urls=http://192.0.2.4:2379")
		if got := client.CheckMigration(ctx, newLocalPod(), next, version.MustParse("3.6.16"), nil); got.State != NotMigrated {
			t.Errorf("CheckMigration() = %v, want no migration", got)
		}
	})
}
