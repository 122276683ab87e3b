//go:build e2e

package etcdmembers

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
)

// manifest returns the manifest of a member whose data directory is dir on the host.
func (m *member) manifest(dir string) render.Manifest {
	pod := m.pod(m.mountData)
	pod.Spec.Volumes[len(pod.Spec.Volumes)-1].HostPath.Path = dir
	return render.Manifest{Namespace: pod.Namespace, Name: pod.Name, Pod: pod}
}

func (m *member) restart(t *testing.T, flags ...string) {
	t.Helper()
	m.stop(t)
	m.extra = flags
	m.start(t)
	m.ready(t)
}

func wantErrorText(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want it to contain %q", err, want)
	}
}

func TestCheckSameCluster_NoticesWhatTheQuorumHides(t *testing.T) {
	c := newCluster(t, "3.7", "3.7", "3.7")
	m := c.members[0]
	manifest := m.manifest(m.data())
	before := c.perch().IdentifyCluster(t.Context(), manifest)
	if before == nil || len(before.Others) != 2 {
		t.Fatalf("IdentifyCluster() = %+v, want two other members", before)
	}
	wantUnhealthy := func(t *testing.T, want string) {
		if err := m.back(t, longest); err != nil {
			t.Fatalf("the member does not look healthy: %v", err)
		}
		err := c.perch().CheckSameCluster(t.Context(), manifest, *before)
		if !errors.As(err, new(*health.UnhealthyError)) {
			t.Errorf("error = %v, want an UnhealthyError", err)
		}
		wantErrorText(t, err, want)
	}
	t.Run("a restart keeps the cluster", func(t *testing.T) {
		m.restart(t)
		if err := c.perch().CheckSameCluster(t.Context(), manifest, *before); err != nil {
			t.Error(err)
		}
	})
	t.Run("a working cluster is not restarted with the flag", func(t *testing.T) {
		m.may(t)
		m.mayNot(t, m.pod(func(pod *corev1.Pod) { pod.Spec.Containers[0].Args = []string{"--force-new-cluster"} }), "", "remove the 2 other members")
	})
	t.Run("the flag evicts the other members", func(t *testing.T) {
		c.members[1].kill()
		c.members[2].kill()
		m.restart(t, "--force-new-cluster")
		wantUnhealthy(t, "no longer includes")
	})
	t.Run("the WAL of a stopped member names its cluster", func(t *testing.T) {
		m.stop(t)
		if stopped := c.perch().IdentifyCluster(t.Context(), manifest); stopped == nil || stopped.ID != before.ID {
			t.Errorf("IdentifyCluster() = %+v, want the ID %d", stopped, before.ID)
		}
	})
	t.Run("an empty directory gives another cluster", func(t *testing.T) {
		if err := os.RemoveAll(m.data()); err != nil {
			t.Fatal(err)
		}
		c.members = c.members[:1]
		m.extra = nil
		m.start(t)
		m.ready(t)
		wantUnhealthy(t, "is now in cluster")
	})
}

func TestData_CheckMove(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			c := newCluster(t, version, version, version)
			m, other := c.members[0], c.members[1]
			checkMove := func(dir string) error {
				return etcd.LocateData(m.manifest(m.data())).CheckMove(etcd.LocateData(m.manifest(dir)))
			}
			copyData := func(source *member) string {
				dir := t.TempDir()
				if err := os.CopyFS(dir, os.DirFS(source.data())); err != nil {
					t.Fatal(err)
				}
				return dir
			}
			early := copyData(m)
			wantErrorText(t, checkMove(early), "still running")
			m.put(t, "key", "written after the copy")
			m.stop(t)
			wantErrorText(t, checkMove(early), "not an exact copy")
			exact := copyData(m)
			if err := checkMove(exact); err != nil {
				t.Errorf("an exact copy is refused: %v", err)
			}

			// Without the original, only the owner of the files can be checked.
			other.stop(t)
			if err := os.RemoveAll(m.data()); err != nil {
				t.Fatal(err)
			}
			if err := checkMove(exact); err != nil {
				t.Errorf("the moved files are refused: %v", err)
			}
			wantErrorText(t, checkMove(copyData(other)), `belongs to member "cp-2" instead of "cp-1"`)
		})
	}
}

func TestData_IsLostAt(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			c := newCluster(t, version)
			m := c.members[0]
			m.put(t, "key", "value")
			m.stop(t)
			other := prepared(t, version).members[0]
			restore := exec.CommandContext(t.Context(), filepath.Join(c.cache, "etcd-"+version, "etcdutl"), "snapshot", "restore", "--skip-hash-check", //nolint:gosec // The test has built the program.
				filepath.Join(m.data(), "member", "snap", "db"), "--data-dir="+other.data(), "--name="+other.name,
				"--initial-cluster="+other.name+"="+other.peerURL(), "--initial-advertise-peer-urls="+other.peerURL())
			if output, err := restore.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
			isLostAfterAnHour := func() bool {
				segment := filepath.Join(other.data(), "member", "wal", "0000000000000000-0000000000000000.wal")
				if err := os.Chtimes(segment, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
					t.Fatal(err)
				}
				return etcd.LocateData(m.manifest(m.data())).IsLostAt(etcd.LocateData(m.manifest(other.data())))
			}
			if isLostAfterAnHour() {
				t.Error("a restored snapshot counts as stale data")
			}
			other.start(t)
			other.ready(t)
			other.stop(t)
			if !isLostAfterAnHour() {
				t.Error("a directory that a member has used and left does not count as stale data")
			}
		})
	}
}
