package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
)

func TestClient_RestartsOnlyAMemberThatNoQuorumNeeds(t *testing.T) {
	for name, test := range map[string]struct {
		cluster      splitCluster
		healthReason string
		flags        []string
		want         string
		wantErr      error
	}{
		"all members are healthy":              {cluster: splitCluster{leaders: allFollow}},
		"another member is down":               {cluster: splitCluster{leaders: thirdIsDown}, want: "would leave 1 of 3"},
		"the member is down":                   {cluster: splitCluster{leaders: localIsDown}},
		"the member has started alone":         {cluster: splitCluster{leaders: leaders{1: 0}, errs: localHangs}, healthReason: noLeaderReason},
		"the member hangs":                     {cluster: splitCluster{leaders: allFollow, errs: localHangs}, want: "crictl stop", wantErr: errNoResponse},
		"the change would force a new cluster": {cluster: splitCluster{leaders: allFollow}, flags: []string{"--force-new-cluster"}, want: "force-new-cluster"},
		"a dead member explains a timeout":     {cluster: splitCluster{leaders: thirdIsDown, isUnconfirmed: true}, want: "n3 is not healthy"},
	} {
		scenario{cluster: test.cluster, healthReason: test.healthReason}.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			objections, err := client.CheckRestart(ctx, newLocalPod(), newLocalPod(test.flags...))
			isAllowed := len(objections) == 0 && err == nil
			if !errors.Is(err, test.wantErr) || isAllowed != (test.want == "") || !strings.Contains(fmt.Sprint(objections, err), test.want) {
				t.Errorf("CheckRestart() = %v, %v; want %q, %v", objections, err, test.want, test.wantErr)
			}
		})
	}
}

func TestClient_RestartsNoMemberDuringAnElection(t *testing.T) {
	for name, test := range map[string]struct {
		later leaders
		want  string
	}{
		"all members have just lost the leader": {noneFollows, "wait for the election"},
		"the local member has just lost it":     {leaders{1: 0, 2: 2, 3: 2}, "this node's member has no leader"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var hasResponded atomic.Bool
				connect := func(address string) (grpc.ClientConnInterface, error) {
					c := splitCluster{leaders: allFollow}
					if hasResponded.Swap(true) {
						c.leaders = test.later
					}
					return c.withDefaults().connect(address)
				}
				objections, err := New(Config{Connect: connect}).CheckRestart(t.Context(), newLocalPod(), nil)
				if err != nil || !strings.Contains(fmt.Sprint(objections), test.want) {
					t.Errorf("CheckRestart() = %v, %v; want %q", objections, err, test.want)
				}
			})
		})
	}
}

func TestClient_InspectsTheCluster(t *testing.T) {
	scenario{cluster: splitCluster{leaders: thirdIsDown}}.run(t, "a dead member is reported", func(ctx context.Context, t *testing.T, client *Client) {
		health, err := client.Inspect(ctx, newLocalPod())
		if err != nil || !strings.Contains(fmt.Sprint(health.Objections), "n3 is not healthy") {
			t.Errorf("Inspect() = %v, %v; want an objection to n3", health, err)
		}
	})
}
