package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// failInOutage applies a revision whose health check fails while etcd is out. The outage ends during the rollback.
func (m *machine) failInOutage(next state.Revision, setOutage func(bool)) {
	m.t.Helper()
	m.judge = func(context.Context, health.DesiredState) error {
		isOut := !m.Store.State().InProgress.IsRollingBack()
		if setOutage(isOut); isOut {
			return &health.UnhealthyError{Reason: "the API server is not ready"}
		}
		return nil
	}
	m.mustApply(next, lifecycle.RolledBack)
}

func TestRollback_BlamesNoCommitForALostQuorum(t *testing.T) {
	for name, test := range map[string]struct {
		next       state.Revision
		secondFate string
	}{
		"another Pod changes": {revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:2", "web=web:1"), fateBackoff},
		"etcd changes":        {revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1"), fateBlocked},
	} {
		runInBubble(t, name, func(t *testing.T) {
			m, _ := withEtcd(t)
			for _, fate := range []string{fateBackoff, test.secondFate} {
				m.failInOutage(test.next, func(isOut bool) { m.Etcd.LacksQuorum = isOut })
				m.wantFate(test.next, fate)
				time.Sleep(time.Hour)
			}
			wantErrorText(t, errors.New(m.lastRecord().Reason), "etcd on this node had no quorum")
		})
	}
	runInBubble(t, "a second failure with a quorum is blamed", func(t *testing.T) {
		m, _ := withEtcd(t)
		next := revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:2")
		m.failInOutage(next, func(isOut bool) { m.Etcd.LacksQuorum = isOut })
		time.Sleep(time.Hour)
		m.failInOutage(next, func(bool) {})
		m.wantFate(next, fateBlocked)
	})
}

func TestRollback_ExcusesOnlyARecentOutage(t *testing.T) {
	for name, test := range map[string]struct {
		sinceOutage time.Duration
		isCrash     bool
		want        string
	}{
		"a Pod is still unready": {50 * time.Second, false, fateBackoff},
		"a Pod stays unready":    {70 * time.Second, false, fateBlocked},
		"a crash is seen late":   {10 * time.Second, true, fateBackoff},
		"a Pod crashes later":    {20 * time.Second, true, fateBlocked},
	} {
		runInBubble(t, name, func(t *testing.T) {
			m, _ := withEtcd(t)
			m.judge = func(ctx context.Context, want health.DesiredState) error {
				if m.Store.State().InProgress.IsRollingBack() {
					return nil
				}
				m.Etcd.LacksQuorum = true
				time.Sleep(time.Minute)
				err := want.OnUnhealthy(ctx)
				m.Etcd.LacksQuorum = false
				time.Sleep(test.sinceOutage)
				return cmp.Or[error](err, &health.UnhealthyError{Reason: "it fails", IsPermanent: test.isCrash})
			}
			next := revision("c2", "etcd=etcd:3.6.1", "kube-scheduler=s:2")
			m.mustApply(next, lifecycle.RolledBack)
			m.wantFate(next, test.want)
		})
	}
}

const externalEndpoint = "http://192.0.2.21:2379"

// externalEtcdNode has an API server whose etcd runs elsewhere, and a Pod that could be its proxy.
type externalEtcdNode struct {
	*machine
	isOut bool
}

func runExternalEtcd(t *testing.T, name string, test func(*testing.T, *externalEtcdNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := &externalEtcdNode{machine: newMachine(t)}
		n.useEtcd((&member{}).hooks())
		n.Etcd.LacksQuorum = true // No Pod of this node may be mistaken for a member.
		n.Etcd.ExternalQuorum = func(endpoints []string) bool { return !n.isOut && slices.Contains(endpoints, externalEndpoint) }
		n.mustApply(n.newRevision("c1", externalEndpoint, "proxy=proxy:1"), lifecycle.Confirmed)
		test(t, n)
	})
}

func (n *externalEtcdNode) newRevision(commit, endpoint string, pods ...string) state.Revision {
	return withPods(newAPIServerRevision(n.t, commit, "v1.36.3", "'--etcd-servers="+endpoint+"'", "--external-hostname="+commit), pods...)
}

func (n *externalEtcdNode) setOutage(isOut bool) { n.isOut = isOut }

func TestRollback_BlamesNoCommitForAnExternalEtcd(t *testing.T) {
	for name, test := range map[string]struct {
		pods       []string
		secondFate string
	}{
		"only the API server changes": {[]string{"proxy=proxy:1"}, fateBackoff},
		"the proxy is removed":        {nil, fateBlocked},
		"a proxy is added":            {[]string{"proxy=proxy:1", "firewall=firewall:1"}, fateBlocked},
	} {
		runExternalEtcd(t, name, func(t *testing.T, n *externalEtcdNode) {
			next := n.newRevision("c2", externalEndpoint, test.pods...)
			for _, fate := range []string{fateBackoff, test.secondFate} {
				n.failInOutage(next, n.setOutage)
				n.wantFate(next, fate)
				time.Sleep(time.Hour)
			}
			wantErrorText(t, errors.New(n.lastRecord().Reason), "the external etcd showed no quorum")
		})
	}
	runExternalEtcd(t, "the API server has a sidecar", func(t *testing.T, n *externalEtcdNode) {
		text := strings.Replace(string(n.newRevision("c2", externalEndpoint).Manifests[0].Data), "]}]}", "]}, {name: proxy, image: haproxy}]}", 1)
		next := withPods(revisionOfText(t, "c2", "kube-apiserver", text), "proxy=proxy:1")
		for _, fate := range []string{fateBackoff, fateBlocked} {
			n.failInOutage(next, n.setOutage)
			n.wantFate(next, fate)
			time.Sleep(time.Hour)
		}
	})
	runExternalEtcd(t, "a fix begins during the outage", func(_ *testing.T, n *externalEtcdNode) {
		n.degrade(n.newRevision("c2", externalEndpoint))
		n.isOut = true
		fix := n.newRevision("c3", externalEndpoint)
		n.failInOutage(fix, n.setOutage)
		n.wantFate(fix, fateBackoff)
	})
}

func TestRollback_BlamesACommitWithoutEvidenceOfAnExternalOutage(t *testing.T) {
	runExternalEtcd(t, "the commit has a wrong endpoint", func(_ *testing.T, n *externalEtcdNode) {
		next := n.newRevision("c2", "http://192.0.2.21:2479")
		n.failInOutage(next, func(bool) {})
		n.wantFate(next, fateBlocked)
	})
	runExternalEtcd(t, "perch has never reached etcd", func(_ *testing.T, n *externalEtcdNode) {
		n.isOut = true
		next := n.newRevision("c2", externalEndpoint)
		n.failInOutage(next, func(bool) {})
		n.wantFate(next, fateBlocked)
	})
	runExternalEtcd(t, "the commit gives the node a member", func(_ *testing.T, n *externalEtcdNode) {
		n.Etcd.LacksQuorum = false
		next := n.newRevision("c2", externalEndpoint, "etcd=etcd:3.6.1")
		n.failInOutage(next, func(bool) {})
		n.wantFate(next, fateBlocked)
	})
}

func TestDriftRepair_DoesNotWaitForAnExternalEtcd(t *testing.T) {
	runExternalEtcd(t, "it has no commit to blame", func(_ *testing.T, n *externalEtcdNode) {
		n.forbidRequests()
		n.write("proxy.yaml", pod("proxy", "proxy:edited"))
		n.mustApply(n.newRevision("c1", externalEndpoint, "proxy=proxy:1"), lifecycle.Confirmed)
	})
}

func TestRollback_DoesNotWaitForAnExternalEtcd(t *testing.T) {
	runExternalEtcd(t, "the blame has been decided", func(_ *testing.T, n *externalEtcdNode) {
		n.degrade(n.newRevision("c2", externalEndpoint))
		n.forbidRequests()
		n.judge = func(ctx context.Context, want health.DesiredState) error {
			time.Sleep(want.Timeout)
			return cmp.Or[error](want.OnUnhealthy(ctx), &health.UnhealthyError{Reason: "nothing starts"})
		}
		n.wantResume(lifecycle.Degraded)
	})
}

func (n *externalEtcdNode) forbidRequests() {
	n.Etcd.ExternalQuorum = func([]string) bool {
		n.t.Error("etcd was asked, which takes a timeout during an outage")
		return true
	}
}
