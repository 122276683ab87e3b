package rollout_test

import (
	"context"
	"errors"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

// versionedNode is a node whose API server reports a version.
type versionedNode struct {
	rollout.Node
	version string
}

func (n versionedNode) APIServerVersion(context.Context, render.Manifest) (string, error) {
	return n.version, nil
}

func TestRollout_AsksPinnedComponentsForTheirVersions(t *testing.T) {
	t.Run("etcd", func(t *testing.T) {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd@sha256:01"), lifecycle.Confirmed)
		m.useEtcd((&member{}).hooks())
		m.Etcd.RunningVersion = func(context.Context, render.Manifest) (string, error) { return "3.7.3", nil }
		next := revision("c2", "etcd="+etcd36)
		has(t, m.apply(next, lifecycle.Refused), "EtcdVersion: kube-system/etcd 3.7.3 -> 3.6.16")

		m.Etcd.RunningVersion = func(context.Context, render.Manifest) (string, error) { return "", errors.New("connection refused") }
		m.apply(next, lifecycle.Confirmed)
	})
	t.Run("the API server", func(t *testing.T) {
		m := newMachine(t)
		m.Node = versionedNode{m.Node, "v1.36.5"}
		m.rebuild()
		m.apply(revision("c1", "kube-apiserver=api@sha256:01"), lifecycle.Confirmed)
		has(t, m.apply(revision("c2", "kube-apiserver="+api38), lifecycle.Refused), "APIServerVersion: kube-system/kube-apiserver 1.36.5 -> 1.38.0")
		m.apply(revision("c3", "kube-apiserver=api@sha256:02"), lifecycle.Confirmed)
	})
}
