//go:build e2e

package etcdmembers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// upgrade is the change of one member from 3.6 to 3.7.
type upgrade struct {
	*member
	old      *corev1.Pod
	baseline state.EtcdBaseline
}

// mountData gives a Pod the data directory of the member.
func (m *member) mountData(pod *corev1.Pod) {
	container := &pod.Spec.Containers[0]
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "data", MountPath: m.data()})
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "data", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: m.data()}}})
}

// startUpgrade records the baseline, and restarts the member with etcd 3.7 and additional flags.
func (m *member) startUpgrade(t *testing.T, flags ...string) upgrade {
	t.Helper()
	m.awaitStorageVersion(t, "3.6")
	u := upgrade{member: m, old: m.pod(m.mountData)}
	u.baseline = m.cluster.perch().Baseline(t.Context(), u.old)
	if !strings.HasPrefix(u.baseline.Version, "3.6.") || len(u.baseline.Others) != len(m.cluster.members)-1 {
		t.Fatalf("baseline = %+v, want version 3.6 and all other members", u.baseline)
	}
	m.stop(t)
	m.version = "3.7"
	m.extra = flags
	m.start(t)
	return u
}

// stop ends the member gracefully, as the kubelet does.
func (m *member) stop(t *testing.T) {
	t.Helper()
	m.signal(t, syscall.SIGTERM)
	_ = m.command.Wait() // etcd ends by the signal
}

func (m *member) awaitStorageVersion(t *testing.T, want string) {
	t.Helper()
	eventually(t, m.name+" has storage version "+want, func() error {
		if got := m.status(t).StorageVersion; !strings.HasPrefix(got, want+".") {
			return fmt.Errorf("it has %q", got)
		}
		return nil
	})
}

func (u upgrade) want(t *testing.T, want etcd.MigrationState, edit ...func(*etcd.Config)) {
	t.Helper()
	got := u.cluster.perch(edit...).CheckMigration(t.Context(), u.old, u.pod(u.mountData), version.MajorMinor(3, 6), u.baseline.Others)
	if got.State != want {
		t.Fatalf("CheckMigration() = %+v, want state %d", got, want)
	}
	t.Log(got.Reason)
}

// wantOldBinaryToStart checks the verdict against etcd itself.
func (u upgrade) wantOldBinaryToStart(t *testing.T) {
	t.Helper()
	u.kill()
	u.version = "3.6"
	u.extra = nil
	u.start(t)
	u.ready(t)
}

func withWrongCertificate(c *cluster) func(*etcd.Config) {
	return func(config *etcd.Config) { config.CertificateAuthority = c.authority.at("missing.crt") }
}

func TestCheckMigration_OnlyMember(t *testing.T) {
	c := newCluster(t, "3.6")
	m := c.members[0]

	t.Run("a binary that exits on a bad flag has migrated nothing", func(t *testing.T) {
		u := m.startUpgrade(t, "--no-such-flag")
		u.want(t, etcd.NotMigrated)
		u.wantOldBinaryToStart(t)
	})
	u := m.startUpgrade(t)
	m.ready(t)
	t.Run("a binary that serves migrates", func(t *testing.T) { u.want(t, etcd.Migrated) })
	t.Run("nothing is known of a member that runs and cannot be asked", func(t *testing.T) { u.want(t, etcd.MaybeMigrated, withWrongCertificate(c)) })
	m.awaitStorageVersion(t, "3.7")
	m.stop(t)
	t.Run("the data of a member that is down show the migration", func(t *testing.T) { u.want(t, etcd.Migrated) })
	t.Run("the baseline of a member that is down has the version of its data", func(t *testing.T) {
		if got := c.perch().Baseline(t.Context(), u.old).Version; got != "3.7.0" {
			t.Errorf("version = %q, want 3.7.0", got)
		}
	})
	t.Run("nothing is known of damaged data", func(t *testing.T) {
		if err := os.Truncate(filepath.Join(m.data(), "member", "snap", "db"), int64(2*os.Getpagesize())); err != nil {
			t.Fatal(err)
		}
		u.want(t, etcd.MaybeMigrated)
	})
}

func TestCheckMigration_ThreeMembers(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.6")
	for _, m := range c.members[:2] {
		t.Run(m.name+" can return while another member runs the old version", func(t *testing.T) {
			u := m.startUpgrade(t)
			m.ready(t)
			u.want(t, etcd.NotMigrated)
			u.wantOldBinaryToStart(t)
			m.startUpgrade(t)
			m.ready(t)
		})
	}
	last := c.members[2]
	t.Run("the last member can return if it exits on a bad flag", func(t *testing.T) {
		u := last.startUpgrade(t, "--no-such-flag")
		u.want(t, etcd.NotMigrated)
		t.Run("but not if the others cannot be asked", func(t *testing.T) { u.want(t, etcd.MaybeMigrated, withWrongCertificate(c)) })
		u.wantOldBinaryToStart(t)
	})
	t.Run("the last member cannot return once it has served", func(t *testing.T) {
		u := last.startUpgrade(t)
		last.ready(t)
		u.want(t, etcd.Migrated)
		c.members[0].awaitStorageVersion(t, "3.7")
		last.kill()
		u.want(t, etcd.Migrated)
	})
}
