package rollout_test

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollback_WaitsOnlyForAVoteThatIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		votes       etcd.Votes
		isPostponed bool
	}{
		"this member is down or cut off": {},
		"one voter":                      {votes: etcd.Votes{Voters: 1}},
		"two voters":                     {votes: etcd.Votes{Voters: 2}},
		"all of three":                   {votes: etcd.Votes{Voters: 3}},
		"four of five":                   {votes: etcd.Votes{Voters: 5, Missing: []string{"cp-3"}}},
		"two of three":                   {etcd.Votes{Voters: 3, Missing: []string{"cp-3"}}, true},
		"three of four":                  {etcd.Votes{Voters: 4, Missing: []string{"cp-3"}}, true},
		"three of five":                  {etcd.Votes{Voters: 5, Missing: []string{"cp-2", "cp-3"}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := withEtcd(t)
			m.Cluster.Etcd.CountVotes = func(context.Context, *corev1.Pod, *corev1.Pod, etcd.Membership) (etcd.Votes, error) {
				return c.votes, nil
			}
			m.judge = unhealthyWith("s:bad")
			bad := revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:bad")
			outcome, err := m.Apply(t.Context(), bad)
			if c.isPostponed {
				if outcome != lifecycle.Degraded || !strings.Contains(err.Error(), "member cp-3") || m.files() != "etcd.yaml=etcd:3.6.2 kube-scheduler.yaml=s:1" {
					t.Fatalf("during the wait: %s with %s: %v", outcome, m.files(), err)
				}
				c.votes.Missing = nil
				m.judge = func(_ context.Context, want health.DesiredState) error {
					if want.Timeout != 0 && want.Timeout < time.Minute {
						t.Errorf("the restored member gets only %s to become healthy", want.Timeout)
					}
					return nil
				}
				outcome, err = m.Resume(t.Context())
			}
			if outcome != lifecycle.RolledBack || m.files() != "etcd.yaml=etcd:3.6.1 kube-scheduler.yaml=s:1" {
				t.Fatalf("%s with %s: %v", outcome, m.files(), err)
			}
			if blocked := m.Store.State().Rejected; len(blocked) != 1 || blocked[0].Digest != bad.Digest {
				t.Errorf("the blocked revisions are %+v", blocked)
			}
		})
	}
}

func TestRollback_KeepsAMemberThatRecoversWithoutItsOldImage(t *testing.T) {
	m, _ := withEtcd(t)
	runtime := addImageNode(m)
	runtime.contactRegistry = registryDown
	unhealthy := map[string]string{}
	m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) { return maps.Clone(unhealthy), nil }
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		err := unhealthyWith("etcd:3.6.2")(ctx, want)
		if err != nil {
			unhealthy["etcd.yaml"] = "it is cut off"
			runtime.collect("etcd:3.6.1")
		}
		return err
	}
	m.Cluster.Etcd.CountVotes = func(context.Context, *corev1.Pod, *corev1.Pod, etcd.Membership) (etcd.Votes, error) {
		clear(unhealthy) // The network returns while the votes are counted.
		return etcd.Votes{Voters: 3}, nil
	}
	outcome, err := m.Apply(t.Context(), revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"))
	if outcome != lifecycle.Degraded || image(m.read("etcd.yaml")) != "etcd:3.6.2" {
		t.Errorf("want the working member to stay; got %s with %s: %v", outcome, m.files(), err)
	}
}
