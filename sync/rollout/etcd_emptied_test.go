package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// newMemberRevision returns a revision with a member that lists only itself, and has its data in dir.
func newMemberRevision(t *testing.T, commit, dir, flag string) state.Revision {
	t.Helper()
	manifest, err := render.Parse("etcd.yaml", fmt.Appendf(nil, `%s    command: [etcd, --data-dir=/data, %q, %q]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: %q}}]
`, pod("etcd", "etcd:3.6.1"), "--initial-cluster=default=https://192.0.2.11:2380", flag, dir))
	if err != nil {
		t.Fatal(err)
	}
	next := revision(commit)
	next.Manifests = render.Manifests{manifest}
	next.Digest = next.Manifests.Digest()
	return next
}

func TestRollout_KeepsTheFlagOfAnEmptiedMember(t *testing.T) {
	const existing = "--initial-cluster-state=existing"
	for name, test := range map[string]struct {
		forbidsBootstrap bool
		keepsData        bool
		nextFlag         string
		wantRefusal      string
	}{
		"the revert is refused after perch setup":  {forbidsBootstrap: true, nextFlag: "--log-level=info", wantRefusal: "etcd.allowBootstrap is false"},
		"the revert is refused beside the cluster": {nextFlag: "--log-level=info", wantRefusal: "would bootstrap a new cluster"},
		"a member with data takes the revert":      {forbidsBootstrap: true, keepsData: true, nextFlag: "--log-level=info"},
		"a commit that keeps the flag passes":      {forbidsBootstrap: true, nextFlag: "-initial-cluster-state=existing"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			wal := filepath.Join(dir, "member", "wal")
			if err := os.MkdirAll(wal, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(wal, "0-0.wal"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			m := newMachine(t)
			m.ForbidEtcdBootstrap = test.forbidsBootstrap
			m.useEtcd((&member{}).hooks())
			m.Etcd.WouldBootstrapCluster = func(_ context.Context, next render.Manifest) bool { return etcd.WouldBootstrapCluster(next.Pod) }
			if err := m.apply(newMemberRevision(t, "c1", dir, existing), lifecycle.Confirmed); err != nil {
				t.Fatal(err)
			}
			if !test.keepsData {
				if err := os.RemoveAll(wal); err != nil {
					t.Fatal(err)
				}
			}

			next := newMemberRevision(t, "c2", dir, test.nextFlag)
			if test.wantRefusal != "" {
				has(t, m.apply(next, lifecycle.Refused), test.wantRefusal)
			} else if err := m.apply(next, lifecycle.Confirmed); err != nil {
				t.Error(err)
			}
		})
	}
	t.Run("a new member without a cluster to join is refused, unless an init container may bring its data", func(t *testing.T) {
		m := newMachine(t)
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		next := newMemberRevision(t, "c1", t.TempDir(), existing)
		has(t, m.apply(next, lifecycle.Refused), "lists no other member", "perch etcd restore")
		m.wantFiles("")

		manifest, err := render.Parse("etcd.yaml", append(next.Manifests[0].Data, "  initContainers: [{name: restore, image: restore:1}]\n"...))
		if err != nil {
			t.Fatal(err)
		}
		next.Manifests = render.Manifests{manifest}
		next.Digest = next.Manifests.Digest()
		if err := m.apply(next, lifecycle.Confirmed); err != nil {
			t.Error(err)
		}
	})
}
