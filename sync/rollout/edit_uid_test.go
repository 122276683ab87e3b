package rollout_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_ActivatesOnlyTheKeptEditOfAFailingPod(t *testing.T) {
	const scheduler, member = "kube-scheduler.yaml", "etcd.yaml"
	needed := etcd.Votes{Voters: 3, Missing: []string{"cp-3"}}
	errNoAnswer := errors.New("no answer")
	for name, c := range map[string]struct {
		file                                      string
		wasHealthy, hasRecovered, isMemberRunning bool
		holds                                     state.Holds
		votes                                     etcd.Votes
		votesErr                                  error
		keepsUID                                  bool
	}{
		"a failing Pod":                  {file: scheduler, votes: needed},
		"an edit that is not kept":       {file: scheduler, wasHealthy: true, keepsUID: true},
		"a Pod that has recovered":       {file: scheduler, hasRecovered: true, keepsUID: true},
		"a held node":                    {file: scheduler, holds: state.Holds{Node: &state.Hold{}}, keepsUID: true},
		"a held Pod":                     {file: scheduler, holds: state.Holds{Pods: map[string]state.Hold{"kube-system/kube-scheduler": {}}}, keepsUID: true},
		"a member that is down":          {file: member, votesErr: errNoAnswer},
		"a member that can be spared":    {file: member, isMemberRunning: true, votes: etcd.Votes{Voters: 3}},
		"a member that the quorum needs": {file: member, isMemberRunning: true, votes: needed, keepsUID: true},
		"the only member":                {file: member, isMemberRunning: true, votes: etcd.Votes{Voters: 1}, keepsUID: true},
		"a member that cannot be asked":  {file: member, isMemberRunning: true, votesErr: errNoAnswer, keepsUID: true},
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := withEtcd(t)
			m.Etcd.IsRunning = c.isMemberRunning
			m.Cluster.Etcd.CountVotes = func(context.Context, *corev1.Pod, *corev1.Pod, etcd.Membership) (etcd.Votes, error) {
				return c.votes, c.votesErr
			}
			if !c.hasRecovered {
				m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
					return map[string]string{c.file: "it is not ready"}, nil
				}
			}
			m.RecordPodHealth(m.read(c.file), edits.Health{IsBroken: !c.wasHealthy})
			if err := state.UpdateHolds(m.state, func(h *state.Holds) { *h = c.holds }); err != nil {
				t.Fatal(err)
			}
			m.write(c.file, strings.Replace(string(m.read(c.file).Data), "\nspec:\n", "\n  uid: u1\nspec:\n  hostNetwork: true\n", 1))
			edit := m.read(c.file)

			m.ActivateKeptEdits(t.Context(), rollout.NoCaller{})
			if got := m.read(c.file); got.Digest != edit.Digest || (got.Stamp.UID != "") != c.keepsUID {
				t.Errorf("want the edit, with its UID: %t; got\n%s", c.keepsUID, got.Data)
			}
		})
	}
}
