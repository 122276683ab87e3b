package etcd

import (
	"cmp"
	"context"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const externalServers = "--etcd-servers=http://192.0.2.1:2379,http://192.0.2.2:2379,http://192.0.2.3:2379"

func newExternalStorage(flags string) Storage {
	server, _ := controlplane.Find(newHostPod(strings.Fields("kube-apiserver "+flags)...), controlplane.APIServer)
	return ListStorage(nil, server, func(string) ([]byte, error) { return nil, fs.ErrNotExist })[0]
}

func TestClient_ProbesAnExternalQuorum(t *testing.T) {
	allDown := splitCluster{leaders: leaders{}}
	for name, test := range map[string]struct {
		scenario               scenario
		flags                  string
		hasQuorum, lacksQuorum bool
	}{
		"one member is down":          {scenario: scenario{cluster: splitCluster{leaders: thirdIsDown}}, hasQuorum: true},
		"the leader has just died":    {scenario: scenario{cluster: splitCluster{leaders: leaders{1: 0, 2: 0}}, later: thirdIsDown}, hasQuorum: true},
		"two members are down":        {scenario: scenario{cluster: splitCluster{leaders: leaders{1: 0}}}, lacksQuorum: true},
		"all members are down":        {scenario: scenario{cluster: allDown}, lacksQuorum: true},
		"the members return quickly":  {scenario: scenario{cluster: allDown, later: allFollow}},
		"the agent stops":             {scenario: scenario{cluster: allDown, isCanceled: true}},
		"the certificate is rejected": {scenario: scenario{cluster: splitCluster{leaders: leaders{1: 1}, errs: localRejects}}},
		"access is denied":            {scenario: scenario{cluster: splitCluster{leaders: leaders{1: 1}, errs: map[uint64]error{1: errAccessDenied}}}},
		"the CA is unreadable":        {scenario: scenario{cluster: allDown}, flags: externalServers + " --etcd-cafile=/ca.crt"},
		"a member cannot be asked":    {scenario: scenario{cluster: splitCluster{leaders: localIsDown}}, flags: "--etcd-servers=http://192.0.2.1:2379,192.0.2.2:2379"},
	} {
		storage := newExternalStorage(cmp.Or(test.flags, externalServers))
		test.scenario.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			if got := client.HasExternalQuorum(ctx, storage); got != test.hasQuorum {
				t.Errorf("HasExternalQuorum() = %t, want %t", got, test.hasQuorum)
			}
			if got := client.LacksExternalQuorum(ctx, storage); got != test.lacksQuorum {
				t.Errorf("LacksExternalQuorum() = %t, want %t", got, test.lacksQuorum)
			}
		})
	}
	oneHangs := scenario{cluster: splitCluster{leaders: allFollow, errs: localHangs}}
	oneHangs.run(t, "a member that hangs delays no change", func(ctx context.Context, t *testing.T, client *Client) {
		start := time.Now()
		if got := client.HasExternalQuorum(ctx, newExternalStorage(externalServers)); !got || time.Since(start) > 0 {
			t.Errorf("HasExternalQuorum() = %t after %s, want true at once", got, time.Since(start))
		}
	})
}
