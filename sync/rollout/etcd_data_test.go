package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// dataNode is a node whose etcd has its data in oldDir. Each health check appends to the WAL of the installed member, as a
// running etcd does.
type dataNode struct {
	*machine
	oldDir, newDir string
	first          state.Revision
}

func newDataNode(t *testing.T, flags ...string) *dataNode {
	m := &dataNode{machine: newMachine(t), oldDir: t.TempDir(), newDir: t.TempDir()}
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		if _, err := os.Stat(filepath.Join(m.dir, "etcd.yaml")); err == nil {
			m.runEtcd(m.installedDir())
		}
		return unhealthyWith("bad")(ctx, want)
	}
	m.first = m.revision(m.oldDir, "web:1", flags...)
	m.write("etcd.yaml", string(m.first.Manifests[0].Data))
	m.apply(m.first, lifecycle.Confirmed)
	return m
}

func (m *dataNode) runEtcd(dir string) {
	m.t.Helper()
	for _, file := range []string{"member/wal/0000000000000000-0000000000000000.wal", "member/snap/db"} {
		path := filepath.Join(dir, file)
		data, _ := os.ReadFile(path) // A new member has no files yet.
		if len(data) == 0 {
			data = make([]byte, 100)
		}
		data[0]++ // A segment is preallocated, so a write does not change its size.
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			m.t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
}

// revision returns etcd and a web Pod, with overrides for everything that the guards say about etcd.
func (m *dataNode) revision(dir, webImage string, flags ...string) state.Revision {
	m.t.Helper()
	member, err := render.Parse("etcd.yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers:
  - {name: etcd, image: "etcd:3.6.11", command: [%s], volumeMounts: [{name: data, mountPath: /data}]}
  volumes: [{name: data, hostPath: {path: %q}}]
`, strings.Join(append([]string{"etcd", "--data-dir=/data"}, flags...), ", "), dir))
	if err != nil {
		m.t.Fatal(err)
	}
	next := revision(filepath.Base(dir)+webImage+strings.Join(flags, ""), "web="+webImage)
	next.Manifests = append(render.Manifests{member}, next.Manifests...)
	next.Digest = next.Manifests.Digest()
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "kube-system/etcd 3.6.11 with its data in " + dir}}
	return next
}

func (m *dataNode) installedDir() string {
	return m.read("etcd.yaml").Pod.Spec.Volumes[0].HostPath.Path
}

func (m *dataNode) wantDir(want string) {
	m.t.Helper()
	if got := m.installedDir(); got != want {
		m.t.Errorf("etcd has its data in %s, want %s", got, want)
	}
}

func (m *dataNode) stopEtcd() {
	m.t.Helper()
	if err := os.Remove(filepath.Join(m.dir, "etcd.yaml")); err != nil {
		m.t.Fatal(err)
	}
}

func (m *dataNode) copyData() {
	m.t.Helper()
	if err := os.CopyFS(m.newDir, os.DirFS(m.oldDir)); err != nil {
		m.t.Fatal(err)
	}
}

func wantErrorText(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want it to contain %q", err, want)
	}
}

func TestRollout_RefusesAPlaceWithoutTheCurrentDataOfEtcd(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*dataNode)
		want    string
	}{
		"the place is empty":                     {func(*dataNode) {}, "there is no WAL"},
		"the place is empty and etcd is stopped": {(*dataNode).stopEtcd, "there is no WAL"},
		"etcd is still installed":                {(*dataNode).copyData, "still installed"},
		"etcd has written since the copy": {func(m *dataNode) {
			m.copyData()
			m.runEtcd(m.oldDir)
			m.stopEtcd()
		}, "not an exact copy"},
		"the copy of the database is incomplete": {func(m *dataNode) {
			m.stopEtcd()
			m.copyData()
			if err := os.Truncate(filepath.Join(m.newDir, "member/snap/db"), 10); err != nil {
				m.t.Fatal(err)
			}
		}, "not an exact copy"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newDataNode(t)
			test.prepare(m)
			_, err := m.Apply(t.Context(), m.revision(m.newDir, "web:1"))
			wantErrorText(t, err, test.want)
			m.wantDir(m.oldDir)
		})
	}
}

func TestRollout_MovesTheDataOfAStoppedEtcd(t *testing.T) {
	prepare := func(t *testing.T) *dataNode {
		m := newDataNode(t)
		m.stopEtcd()
		m.copyData()
		return m
	}
	t.Run("the commit still needs its override", func(t *testing.T) {
		m := prepare(t)
		next := m.revision(m.newDir, "web:1")
		next.Overrides = nil
		_, err := m.Apply(t.Context(), next)
		wantErrorText(t, err, "with its data in "+m.newDir)
		m.wantDir(m.oldDir)
	})
	t.Run("neither a revert nor an operator's rollback returns to the old place", func(t *testing.T) {
		m := prepare(t)
		m.apply(m.revision(m.newDir, "web:1"), lifecycle.Confirmed)
		for _, source := range []state.Source{state.SourceGit, state.SourceOperator} {
			old := m.first
			old.Source = source
			m.apply(old, lifecycle.Refused)
			m.stopEtcd()
			_, err := m.Apply(t.Context(), old)
			wantErrorText(t, err, "not an exact copy")
			if _, err := m.Heal(t.Context()); err != nil {
				t.Fatal(err)
			}
			m.wantDir(m.newDir)
		}
	})
	t.Run("an automatic rollback keeps the new place, and so does the next drift repair", func(t *testing.T) {
		m := prepare(t)
		err := m.apply(m.revision(m.newDir, "bad"), lifecycle.RolledBack)
		wantErrorText(t, err, "its data has moved to "+m.newDir)
		m.wantDir(m.newDir)
		m.stop()
		m.start()
		m.stopEtcd()
		if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed {
			t.Fatalf("Heal() = %s, %v", outcome, err)
		}
		m.wantDir(m.newDir)
	})
	t.Run("a link to the same directory is no move", func(t *testing.T) {
		m := newDataNode(t)
		link := filepath.Join(m.newDir, "link")
		if err := os.Symlink(m.oldDir, link); err != nil {
			t.Fatal(err)
		}
		m.apply(m.revision(link, "web:1"), lifecycle.Confirmed)
	})
}

func TestRepairDrift_KeepsEtcdOnTheDataThatItUses(t *testing.T) {
	t.Run("an edit to a place where etcd has run is kept until it is committed", func(t *testing.T) {
		m := newDataNode(t)
		edited := m.revision(m.newDir, "web:1")
		m.write("etcd.yaml", string(edited.Manifests[0].Data))
		m.runEtcd(m.newDir)
		_, err := m.Heal(t.Context())
		wantErrorText(t, err, "to keep the manual edit, commit it")
		m.wantDir(m.newDir)
		m.apply(m.revision(m.newDir, "bad"), lifecycle.RolledBack)
		m.wantDir(m.newDir)
	})
	t.Run("an edit to a place where etcd has not run is undone", func(t *testing.T) {
		m := newDataNode(t)
		m.rebuild() // An agent that sees the write repairs it at once.
		m.write("etcd.yaml", string(m.revision(m.newDir, "web:1").Manifests[0].Data))
		if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed {
			t.Fatalf("Heal() = %s, %v", outcome, err)
		}
		m.wantDir(m.oldDir)
	})
	t.Run("an edit on a degraded node is kept", func(t *testing.T) {
		m := newDataNode(t)
		m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "down"} }
		m.restartPods(rollout.Restart{}, lifecycle.Degraded) //nolint:errcheck // The outcome is checked.
		m.write("etcd.yaml", string(m.revision(m.newDir, "web:1").Manifests[0].Data))
		m.runEtcd(m.newDir)
		_, err := m.Resume(t.Context())
		wantErrorText(t, err, "now has its data in "+m.newDir)
		m.wantDir(m.newDir)
	})
	t.Run("a removed manifest is not restored while its data is gone", func(t *testing.T) {
		m := newDataNode(t)
		m.useEtcd(quietEtcdHooks())
		m.stopEtcd()
		if err := os.Rename(filepath.Join(m.oldDir, "member"), filepath.Join(m.newDir, "member")); err != nil {
			t.Fatal(err)
		}
		_, err := m.Heal(t.Context())
		wantErrorText(t, err, "would bootstrap a new cluster")
	})
}

func TestRollback_DoesNotForceANewEtcdClusterAgain(t *testing.T) {
	m := newDataNode(t, "--force-new-cluster")
	m.apply(m.revision(m.oldDir, "bad"), lifecycle.RolledBack)
	if member := m.read("etcd.yaml"); strings.Contains(string(member.Data), "force") {
		t.Errorf("the rollback has restored the flag:\n%s", member.Data)
	}
}

func TestRollout_RefusesAQuotaBelowTheDatabase(t *testing.T) {
	for name, test := range map[string]struct {
		before, after string
		reportedSize  int64
		want          lifecycle.Outcome
	}{
		"a quota below the file":               {before: "0", after: "99", want: lifecycle.Refused},
		"a first limit":                        {before: "-1", after: "99", want: lifecycle.Refused},
		"a quota above the file":               {before: "0", after: "100", want: lifecycle.Confirmed},
		"a quota above the size that etcd has": {before: "0", after: "99", reportedSize: 50, want: lifecycle.Confirmed},
		"a higher quota for a full database":   {before: "50", after: "60", want: lifecycle.Confirmed},
		"no limit":                             {before: "0", after: "-1", want: lifecycle.Confirmed},
	} {
		t.Run(name, func(t *testing.T) {
			m := newDataNode(t, "--quota-backend-bytes="+test.before)
			m.useEtcd(quietEtcdHooks())
			m.Etcd.DatabaseSize = func(context.Context, render.Manifest) int64 { return test.reportedSize }
			m.apply(m.revision(m.oldDir, "web:1", "--quota-backend-bytes="+test.after), test.want)
		})
	}
}

// quietEtcdHooks returns the hooks of a cluster that can always spare its member.
func quietEtcdHooks() (*stopgate.Etcd, *etcdHooks) {
	cluster := &stopgate.Etcd{
		CountVotes:     countSingleVote,
		CheckRestart:   func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) { return nil, nil },
		TimeSliceDelay: func(context.Context, *corev1.Pod) time.Duration { return 0 },
	}
	return cluster, &etcdHooks{
		LastSnapshotTime: func(render.Manifest) time.Time { return time.Now() },
		Snapshot:         func(context.Context, render.Manifest) error { return nil },
	}
}

func TestRollout_RequiresEtcdToStayInItsCluster(t *testing.T) {
	// The member of this node founds another cluster whenever it is replaced.
	prepare := func(t *testing.T) *dataNode {
		m := newDataNode(t)
		var clusterID uint64
		m.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
			clusterID++
			return false, write()
		}
		m.useEtcd(quietEtcdHooks())
		m.Etcd.IdentifyCluster = func(context.Context, render.Manifest) *state.EtcdCluster { return &state.EtcdCluster{ID: clusterID} }
		m.Etcd.CheckSameCluster = func(_ context.Context, _ render.Manifest, before state.EtcdCluster) error {
			if before.ID != clusterID {
				return &health.UnhealthyError{Reason: "another cluster"}
			}
			return nil
		}
		return m
	}
	t.Run("a commit is rolled back and blocked", func(t *testing.T) {
		m := prepare(t)
		next := m.revision(m.oldDir, "web:1", "--log-level=debug")
		wantErrorText(t, m.apply(next, lifecycle.RolledBack), "another cluster")
		wantErrorText(t, m.apply(next, lifecycle.Refused), "is blocked")
	})
	t.Run("a restart leaves the node degraded until an operator retries it", func(t *testing.T) {
		m := prepare(t)
		wantErrorText(t, m.restartPods(rollout.Restart{}, lifecycle.Degraded), "another cluster")
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Degraded {
			t.Fatalf("Resume() = %s, %v", outcome, err)
		}
		result, err := control.Node{Dir: m.state}.Retry("")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Retry(result.Retried); err != nil {
			t.Fatal(err)
		}
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
			t.Fatalf("Resume() after the retry = %s, %v", outcome, err)
		}
	})
}
