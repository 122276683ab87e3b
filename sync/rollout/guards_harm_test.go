package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_RefusesKnownHarm(t *testing.T) {
	const flag = "--allow-privileged=true"
	override := guard.PrivilegedPods.Override("kube-system/kube-apiserver")
	good := newAPIServerRevision(t, "good", "v1.37.2", flag)
	harmful := newAPIServerRevision(t, "harmful", "v1.37.2", "--v=1")

	t.Run("the printed override lets the commit through, and the next one needs none", func(t *testing.T) {
		m := newMachine(t)
		m.apply(good, lifecycle.Confirmed)
		has(t, m.apply(harmful, lifecycle.Refused), fmt.Sprintf("- guard: %s\n  of: %q", override.Guard, override.Of))
		m.apply(withOverride(harmful, override), lifecycle.Confirmed)
		m.apply(newAPIServerRevision(t, "next", "v1.37.2", "--v=2"), lifecycle.Confirmed)
	})
	t.Run("a revert in Git is refused, but a rollback is not", func(t *testing.T) {
		m := newMachine(t)
		m.apply(harmful, lifecycle.Confirmed)
		m.apply(good, lifecycle.Confirmed)
		m.apply(harmful, lifecycle.Refused)
		target := harmful
		target.Source = state.SourceOperator
		m.apply(target, lifecycle.Confirmed)
	})
	t.Run("a fix is not refused", func(t *testing.T) {
		m := newMachine(t)
		m.apply(good, lifecycle.Confirmed)
		m.interruptAt(newAPIServerRevision(t, "unfinished", "v1.37.3", flag), "kube-apiserver:v1.37.3")
		m.apply(harmful, lifecycle.Confirmed)
	})
	t.Run("a worker that kubeadm has joined to the control plane takes the repository's settings", func(t *testing.T) {
		m := newMachine(t)
		m.apply(revision("worker", "web=web:1"), lifecycle.Confirmed)
		requireNoError(t, os.WriteFile(filepath.Join(m.Dir.Path(), "kube-apiserver.yaml"), good.Manifests[0].Data, 0o600))
		m.apply(withPods(harmful, "web=web:1"), lifecycle.Confirmed)
	})
}

func TestRollout_StagesTheFirstIssuer(t *testing.T) {
	newRevision := func(issuers string) state.Revision {
		return newAPIServerRevision(t, issuers, "v1.37.2", "--service-account-issuer="+strings.ReplaceAll(issuers, "-", ", --service-account-issuer="))
	}
	newPair := func(t *testing.T) (first, second *machine) {
		t.Helper()
		first, second = newMachine(t), newMachine(t)
		first.mustApply(newRevision("a"), lifecycle.Confirmed)
		second.mustApply(newRevision("a"), lifecycle.Confirmed)
		first.watchNode(second, nil)
		second.watchNode(first, nil)
		return first, second
	}
	t.Run("one commit is refused until it has the override", func(t *testing.T) {
		first, second := newPair(t)
		override := guard.FirstTokenIssuer.Override("kube-system/kube-apiserver", "b")
		has(t, first.apply(newRevision("b-a"), lifecycle.Refused), override.Of)
		first.mustApply(withOverride(newRevision("b-a"), override), lifecycle.Confirmed)
		second.mustApply(newRevision("b-a"), lifecycle.Confirmed)
	})
	t.Run("two commits pass", func(t *testing.T) {
		first, second := newPair(t)
		for _, issuers := range []string{"a-b", "b-a"} {
			first.mustApply(newRevision(issuers), lifecycle.Confirmed)
			second.mustApply(newRevision(issuers), lifecycle.Confirmed)
		}
	})
	t.Run("the only API server needs one commit", func(t *testing.T) {
		m := newMachine(t)
		m.apply(newRevision("a"), lifecycle.Confirmed)
		m.apply(newRevision("b-a"), lifecycle.Confirmed)
	})
	t.Run("the members of etcd count without the Kubernetes API", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t)
			m.apply(newRevision("a"), lifecycle.Confirmed)
			m.addPeers(t, "ok")
			has(t, m.apply(newRevision("b-a"), lifecycle.Refused), guard.FirstTokenIssuer.Name)
		})
	})
	t.Run("a member whose node has published its issuers counts once", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			first, second := newPair(t)
			second.mustApply(newRevision("a-b"), lifecycle.Confirmed)
			first.addPeers(t, "ok")
			first.mustApply(newRevision("b-a"), lifecycle.Confirmed)
		})
	})
	t.Run("a cluster that does not respond delays only a commit that needs a slot", func(t *testing.T) {
		first, _ := newPair(t)
		publishVersion(first, "", errors.New("timeout"))
		has(t, first.apply(newRevision("b-a"), lifecycle.Held), "timeout")
		first.AcquireSlot = nil
		first.mustApply(newRevision("b-a"), lifecycle.Confirmed)
	})
}

const (
	loneMemberFlags   = "--initial-cluster=a=https://10.0.0.1:2380, --advertise-client-urls=https://10.0.0.1:2379"
	joinedMemberFlags = loneMemberFlags + ", --initial-cluster-state=existing"
)

func TestRollout_WaitsForAMemberThatCanStartEmpty(t *testing.T) {
	local := newAPIServerRevision(t, "local", "v1.37.2", "--etcd-servers=https://10.0.0.2:2379")
	shared := newAPIServerRevision(t, "shared", "v1.37.2", "'--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379'")
	newPair := func(t *testing.T) (m, other *machine) {
		t.Helper()
		m, other = newMachine(t), newMachine(t)
		m.apply(local, lifecycle.Confirmed)
		other.mustApply(local, lifecycle.Confirmed)
		m.watchNode(other, newRevisionWithEtcd(t, "lone", loneMemberFlags).Manifests)
		has(t, m.apply(shared, lifecycle.Held), guard.EmptyEtcdMember.Override().String())
		return m, other
	}
	t.Run("the wait ends once the other node has seen that the commit adds the flag", func(t *testing.T) {
		m, other := newPair(t)
		m.watchNode(other, newRevisionWithEtcd(t, "joined", joinedMemberFlags).Manifests)
		m.apply(shared, lifecycle.Confirmed)
	})
	t.Run("the printed override ends the wait", func(t *testing.T) {
		m, _ := newPair(t)
		m.apply(withOverride(shared, guard.EmptyEtcdMember.Override()), lifecycle.Confirmed)
	})
}

func TestRollout_KeepsAnEtcdHostFromStartingEmpty(t *testing.T) {
	for name, c := range map[string]struct {
		members   []etcd.Member
		isRunning bool
		want      lifecycle.Outcome
	}{
		"the member has peers":        {[]etcd.Member{{ID: 1}, {ID: 2}, {ID: 3}}, true, lifecycle.Refused},
		"the member does not respond": {nil, true, lifecycle.Refused},
		"the member is the only one":  {[]etcd.Member{{ID: 1}}, true, lifecycle.Confirmed},
		"the member is down":          {nil, false, lifecycle.Confirmed},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(withPods(newRevisionWithEtcd(t, "joined", joinedMemberFlags), "web=web:1"), lifecycle.Confirmed)
			m.useEtcd(quietEtcdHooks())
			m.Etcd.Members = c.members
			m.Etcd.IsRunning = c.isRunning
			err := m.apply(withPods(newRevisionWithEtcd(t, "lone", loneMemberFlags), "web=web:1"), c.want)
			if c.want == lifecycle.Refused {
				has(t, err, guard.EmptyEtcdMember.Name)
			}
		})
	}
}

// watchNode makes a machine see what another one publishes while that has the desired manifests.
func (m *machine) watchNode(other *machine, desired render.Manifests) {
	m.AcquireSlot = func(context.Context, state.Revision, bool) error { return nil }
	m.ReadVersions = func(context.Context, time.Duration) ([]guard.ClusterNode, error) {
		published := other.Skew().PublishedVersions(render.Manifests{other.read("kube-apiserver.yaml")}, desired)
		return []guard.ClusterNode{{Name: "other", IsControlPlane: true, IsInGroup: true, Published: published}}, nil
	}
}

func newRevisionWithEtcd(t *testing.T, commit, flags string) state.Revision {
	t.Helper()
	manifest, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\n"+
		"spec: {containers: [{name: main, image: 'etcd:3.6.16', command: [etcd, "+flags+"]}]}\n"))
	requireNoError(t, err)
	set := render.Manifests{manifest}
	return state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit, Digest: set.Digest()}, Manifests: set}
}

func withOverride(r state.Revision, override nodeselect.Override) state.Revision {
	r.Overrides = []nodeselect.Override{override}
	return r
}
