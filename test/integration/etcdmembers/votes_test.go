//go:build e2e

package etcdmembers

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/etcd"
)

// awaitVotes waits until the count for a Pod has the given result, because an election may be in progress.
func (m *member) awaitVotes(t *testing.T, installed *corev1.Pod, known etcd.Membership, want etcd.Votes, isNeeded bool) {
	t.Helper()
	eventually(t, "the votes of "+m.name+" are counted", func() error {
		votes, err := m.cluster.perch().CountVotes(t.Context(), installed, m.pod(), known)
		if err == nil && (votes.Voters != want.Voters || !slices.Equal(votes.Missing, want.Missing) || votes.NeedsMember() != isNeeded) {
			return fmt.Errorf("got %+v, want %+v and a needed member: %t", votes, want, isNeeded)
		}
		return err
	})
}

func (m *member) wantLackOfQuorum(t *testing.T, want bool) {
	t.Helper()
	if got := m.cluster.perch().LacksQuorum(t.Context(), m.manifest(m.data())); got != want {
		t.Errorf("LacksQuorum(%s) = %t, want %t", m.name, got, want)
	}
}

func TestClient_CountsVotesAsMembersDie(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.6", "3.6", "3.6")
	local := c.members[0]
	known, err := c.perch().Membership(t.Context(), local.pod())
	if err != nil {
		t.Fatal(err)
	}
	// With this manifest, perch cannot query the member, although that still votes.
	withoutCertificates := local.pod(func(pod *corev1.Pod) { pod.Spec.Volumes[0].HostPath.Path = t.TempDir() })
	local.awaitVotes(t, local.pod(), known, etcd.Votes{Voters: 5}, false)

	dead := c.members[1]
	dead.kill()
	local.awaitVotes(t, local.pod(), known, etcd.Votes{Voters: 5, Missing: []string{"cp-2"}}, false)
	local.awaitVotes(t, withoutCertificates, known, etcd.Votes{}, false)
	dead.awaitVotes(t, dead.pod(), etcd.Membership{}, etcd.Votes{}, false)
	dead.wantLackOfQuorum(t, false)

	c.members[2].kill()
	needed := etcd.Votes{Voters: 5, Missing: []string{"cp-2", "cp-3"}}
	local.awaitVotes(t, local.pod(), known, needed, true)
	local.awaitVotes(t, withoutCertificates, known, needed, true)
	local.wantLackOfQuorum(t, false)

	c.members[3].kill()
	local.awaitVotes(t, local.pod(), known, etcd.Votes{}, false)
	local.wantLackOfQuorum(t, true)

	local.kill()
	local.start(t)
	eventually(t, "a member that starts alone lacks a quorum", func() error {
		if !c.perch().LacksQuorum(t.Context(), local.manifest(local.data())) {
			return errors.New("it is not known to")
		}
		return nil
	})
}
