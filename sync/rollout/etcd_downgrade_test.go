package rollout_test

import (
	"context"
	"errors"
	"testing"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// newDowngradeNode returns a node that has confirmed an etcd with a tag, and whose member reports a storage version.
func newDowngradeNode(t *testing.T, tag, storageVersion string) *machine {
	m := newMachine(t)
	m.useEtcd(new(member).hooks())
	m.mustApply(revision("c1", "etcd=etcd:"+tag), lifecycle.Confirmed)
	if storageVersion != "" {
		m.Etcd.DataFormat.StorageVersion = version.MustParseGeneric(storageVersion)
	}
	return m
}

// newEtcdDowngrade returns a commit that overrides the guard against a downgrade from etcd 3.7.3.
func newEtcdDowngrade(tag string, otherPods ...string) state.Revision {
	next := revision("c2", append([]string{"etcd=etcd:" + tag}, otherPods...)...)
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: "kube-system/etcd 3.7.3 -> " + tag}}
	return next
}

func TestRollout_KeepsAnEtcdWhoseDataIsTooNewForItsSuccessor(t *testing.T) {
	const enable = "run `etcdctl downgrade enable 3.6`"
	for name, test := range map[string]struct {
		from, storageVersion, to string
		isEnabled                bool
		// advice is a part of the reason for the wait, or empty for a good commit.
		advice string
	}{
		"the downgrade is not enabled":  {from: "3.7.3", storageVersion: "3.7.0", to: "3.6.16", advice: enable},
		"the old tag is no version":     {from: "latest", storageVersion: "3.7.0", to: "3.6.16", advice: enable},
		"the data is not converted yet": {from: "3.7.3", storageVersion: "3.7.0", to: "3.6.16", isEnabled: true, advice: "is enabled"},
		"a minor version is skipped":    {from: "3.7.3", storageVersion: "3.7.0", to: "3.5.37", advice: "starting with 3.6"},

		"the downgrade is enabled":     {from: "3.7.3", storageVersion: "3.6.0", to: "3.6.16", isEnabled: true},
		"the upgrade is half done":     {from: "3.7.3", storageVersion: "3.6.0", to: "3.6.16"},
		"the member is down":           {from: "3.7.3", to: "3.6.16"},
		"an older patch release":       {from: "3.7.3", storageVersion: "3.7.0", to: "3.7.1"},
		"the new tag is no version":    {from: "3.7.3", storageVersion: "3.7.0", to: "latest"},
		"the new tag is a vendor's":    {from: "3.7.3", storageVersion: "3.7.0", to: "1.4.0"},
		"the minor version is not new": {from: "3.6.15", storageVersion: "3.7.0", to: "3.6.16"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newDowngradeNode(t, test.from, test.storageVersion)
			m.Etcd.DataFormat.IsDowngradeEnabled = test.isEnabled
			if test.advice == "" {
				m.mustApply(newEtcdDowngrade(test.to), lifecycle.Confirmed)
				m.wantFiles("etcd.yaml=etcd:" + test.to)
				return
			}
			m.mustApply(newEtcdDowngrade(test.to), lifecycle.Held,
				"etcd:"+test.to+" in etcd.yaml", "storage version is 3.7; nothing was changed", test.advice, "push a commit")
			m.wantFiles("etcd.yaml=etcd:" + test.from)
		})
	}
}

func TestRollout_WaitsForAnEtcdDowngrade(t *testing.T) {
	next := newEtcdDowngrade("3.6.16")
	run := func(name string, test func(*testing.T, *machine)) {
		t.Run(name, func(t *testing.T) { test(t, newDowngradeNode(t, "3.7.3", "3.7.0")) })
	}
	run("without a slot, until it is enabled", func(t *testing.T, m *machine) {
		hasSlot := false
		m.AcquireSlot = func(context.Context, state.Revision, bool) error {
			hasSlot = true
			return nil
		}
		wait, _ := errors.AsType[*rollout.PreflightError](m.apply(next, lifecycle.Held))
		if hasSlot || wait.Check != lifecycle.CheckEtcd || wait.RetryAt.IsZero() {
			t.Errorf("got %+v and a slot = %t, want a wait for etcd that is retried without a slot", wait.Wait, hasSlot)
		}
		m.Etcd.DataFormat = etcd.DataFormat{StorageVersion: version.MajorMinor(3, 6), IsDowngradeEnabled: true}
		m.mustApply(next, lifecycle.Confirmed)
	})
	run("until the commit is reverted", func(_ *testing.T, m *machine) {
		m.mustApply(next, lifecycle.Held)
		m.mustApply(revision("c3", "etcd=etcd:3.7.3"), lifecycle.Unchanged)
	})
	run("if it is canceled during the other checks", func(_ *testing.T, m *machine) {
		canceled := m.Etcd.DataFormat
		m.Etcd.DataFormat.StorageVersion = version.MajorMinor(3, 6)
		m.AcquireSlot = func(context.Context, state.Revision, bool) error {
			m.Etcd.DataFormat = canceled
			return nil
		}
		m.mustApply(next, lifecycle.Held, "downgrade enable")
	})
	run("also beside a new Pod", func(_ *testing.T, m *machine) {
		m.mustApply(newEtcdDowngrade("3.6.16", "app=app:1"), lifecycle.Held, "downgrade enable")
	})
	run("also with --alone", func(_ *testing.T, m *machine) {
		m.IsAlone = alwaysAlone
		m.mustApply(next, lifecycle.Held, "downgrade enable")
	})
	run("also in a fix", func(_ *testing.T, m *machine) {
		m.degrade(revision("bad", "etcd=etcd:3.7.3", "app=app:1"))
		m.mustApply(next, lifecycle.Held, "downgrade enable")
	})
	run("also in a forced rollback", func(_ *testing.T, m *machine) {
		rollback := next
		rollback.Source = state.SourceOperator
		m.mustApply(rollback, lifecycle.Held, "downgrade enable", "perch release")
	})
	run("unless the older etcd gets other data", func(t *testing.T, m *machine) {
		moved := next
		moved.Manifests = render.Manifests{manifestOf(t, "etcd.yaml", `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers:
  - {name: c, image: "etcd:3.6.16", command: [etcd, --data-dir=/data], volumeMounts: [{name: data, mountPath: /data}]}
  volumes: [{name: data, hostPath: {path: /var/lib/etcd-restored}}]
`)}
		moved.Digest = moved.Manifests.Digest()
		m.mustApply(moved, lifecycle.Confirmed)
	})
	run("and a plan shows that", func(t *testing.T, m *machine) {
		preview, err := m.Preview(t.Context(), next, false)
		requireNoError(t, err)
		has(t, preview.Err, "downgrade enable")
	})
}
