package etcd

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

func TestClient_CountsVotes(t *testing.T) {
	known := Membership{Local: 1}
	for id := uint64(1); id <= 3; id++ {
		known.Members = append(known.Members, Member{ID: id, Name: fmt.Sprint("n", id), ClientURLs: []string{fmt.Sprintf("http://192.0.2.%d:2379", id)}})
	}
	lacksSecond := Votes{Voters: 3, Missing: []string{"n2"}}
	lacksThird := Votes{Voters: 3, Missing: []string{"n3"}}
	for name, test := range map[string]struct {
		cluster   splitCluster
		later     leaders
		confirmed *corev1.Pod
		want      Votes
		isNeeded  bool
		wantErr   error
	}{
		"all members vote":             {cluster: splitCluster{leaders: allFollow}, want: Votes{Voters: 3}},
		"another member is down":       {cluster: splitCluster{leaders: thirdIsDown}, want: lacksThird, isNeeded: true},
		"another member is cut off":    {cluster: splitCluster{leaders: leaders{1: 2, 2: 2, 3: 0}}, want: lacksThird, isNeeded: true},
		"another member is far behind": {cluster: splitCluster{leaders: allFollow, lagging: 3}, want: lacksThird, isNeeded: true},
		"another member is a learner":  {cluster: splitCluster{leaders: allFollow, learner: 3}, want: Votes{Voters: 2}, isNeeded: true},
		"the leader has just died":     {cluster: splitCluster{leaders: leaders{1: 0, 2: 0}}, later: thirdIsDown, want: lacksThird, isNeeded: true},
		"the member is a learner":      {cluster: splitCluster{leaders: allFollow, learner: 1}},
		"the member is cut off":        {cluster: splitCluster{leaders: leaders{1: 0, 2: 2, 3: 2}}},
		"a dead member is not awaited": {cluster: splitCluster{leaders: localIsDown}, later: allFollow},

		"a TLS error is no missing vote":     {cluster: splitCluster{leaders: allFollow, errs: map[uint64]error{2: errTLS, 3: errTLS}}, wantErr: errTLS},
		"the others can spare the member":    {cluster: splitCluster{leaders: allFollow, errs: localRejects}},
		"the others need the member":         {cluster: splitCluster{leaders: leaders{1: 3, 3: 3}, errs: localRejects}, want: lacksSecond, isNeeded: true},
		"the others have removed the member": {cluster: splitCluster{ids: []uint64{2, 3}, errs: localRejects}},
		"the others have no quorum":          {cluster: splitCluster{leaders: noneFollows, errs: localRejects}, wantErr: errTLS},
		"the confirmed Pod is unreadable":    {cluster: splitCluster{errs: localRejects}, confirmed: newLocalPod("--config-file=/etcd.yaml"), wantErr: errTLS},
	} {
		scenario{cluster: test.cluster, later: test.later}.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			votes, err := client.CountVotes(ctx, newLocalPod(), test.confirmed, known)
			if !errors.Is(err, test.wantErr) || !reflect.DeepEqual(votes, test.want) {
				t.Errorf("CountVotes() = %v, %v; want %v, %v", votes, err, test.want, test.wantErr)
			}
			if got := votes.NeedsMember(); got != test.isNeeded {
				t.Errorf("NeedsMember() = %t, want %t", got, test.isNeeded)
			}
		})
	}
}

func TestClient_ReportsOnlyAnObservedLackOfQuorum(t *testing.T) {
	alone := leaders{1: 0}
	for name, test := range map[string]struct {
		scenario scenario
		flags    []string
		want     bool
	}{
		"the others are down":           {scenario: scenario{cluster: splitCluster{leaders: alone}}, want: true},
		"the member has started alone":  {scenario: scenario{cluster: splitCluster{leaders: alone, errs: localHangs}, healthReason: noLeaderReason}, want: true},
		"there is a quorum":             {scenario: scenario{cluster: splitCluster{leaders: thirdIsDown}}},
		"an election ends":              {scenario: scenario{cluster: splitCluster{leaders: noneFollows}, later: allFollow}},
		"the only member has no leader": {scenario: scenario{cluster: splitCluster{leaders: alone, staleIDs: []uint64{1}}}},
		"the member is down":            {scenario: scenario{cluster: splitCluster{leaders: localIsDown}}},
		"the member hangs":              {scenario: scenario{cluster: splitCluster{leaders: allFollow, errs: localHangs}}},
		"the certificate is rejected":   {scenario: scenario{cluster: splitCluster{errs: localRejects}, healthReason: noLeaderReason}},
		"the Pod is unreadable":         {scenario: scenario{cluster: splitCluster{leaders: alone}}, flags: []string{"--config-file=/etcd.yaml"}},
		"the agent stops":               {scenario: scenario{cluster: splitCluster{leaders: alone}, isCanceled: true}},
	} {
		test.scenario.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			if got := client.LacksQuorum(ctx, render.Manifest{Pod: newLocalPod(test.flags...)}); got != test.want {
				t.Errorf("LacksQuorum() = %t, want %t", got, test.want)
			}
		})
	}
}
