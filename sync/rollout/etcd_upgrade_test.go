package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// etcdNode is a node whose etcd has a data directory. Its etcd behaves like the only member of a cluster: 3.7 migrates the data unless it exits on a bad
// flag, 3.6 exits on migrated data, and the Pod is ready only with the right probe.
type etcdNode struct {
	*machine
	dataDir string
	version string // of the data
	// oldStartedOnNewData is true once the kubelet has been given etcd 3.6 after the migration.
	oldStartedOnNewData bool
}

const (
	etcd37ByDigest = "registry.k8s.io/etcd@sha256:3737373737373737373737373737373737373737373737373737373737373737"
	goodProbe      = "/readyz"
	wrongProbe     = "/typo"
)

func newEtcdNode(t *testing.T) *etcdNode {
	n := &etcdNode{machine: newMachine(t), dataDir: t.TempDir()}
	n.setDataVersion("3.6.0")
	n.judge = n.runEtcd
	n.apply(n.revision("c1", etcd36, "--old", goodProbe), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	return n
}

func (n *etcdNode) database() string { return filepath.Join(n.dataDir, "member", "snap", "db") }

func (n *etcdNode) setDataVersion(version string) {
	n.t.Helper()
	n.version = version
	if err := os.MkdirAll(filepath.Dir(n.database()), 0o700); err != nil {
		n.t.Fatal(err)
	}
	db, err := bbolt.Open(n.database(), 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		n.t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // the update reports what matters
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists([]byte("cluster"))
		if err != nil {
			return err
		}
		return bucket.Put([]byte("clusterVersion"), []byte(version))
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *etcdNode) runEtcd(context.Context, health.DesiredState) error {
	container := n.read("etcd.yaml").Pod.Spec.Containers[0]
	switch {
	case container.Command[2] == "--bad":
		return &health.UnhealthyError{Reason: "etcd exits on a bad flag"}
	case container.Image == etcd36 && n.version != "3.6.0":
		n.oldStartedOnNewData = true
		return &health.UnhealthyError{Reason: "etcd exits on newer data"}
	case container.Image != etcd36:
		n.setDataVersion("3.7.0")
	}
	if container.ReadinessProbe.HTTPGet.Path != goodProbe {
		return &health.UnhealthyError{Reason: "etcd is not ready"}
	}
	return nil
}

func (n *etcdNode) revision(commit, image, flag, probe string) state.Revision {
	n.t.Helper()
	manifest, err := render.Parse("etcd.yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers:
  - name: etcd
    image: %q
    command: [etcd, --data-dir=/data, %s]
    readinessProbe: {httpGet: {port: 2381, path: %s}}
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: %q}}]
`, image, flag, probe, n.dataDir))
	if err != nil {
		n.t.Fatal(err)
	}
	set := render.Manifests{manifest}
	return state.Revision{Source: state.SourceGit, Manifests: set, Origin: state.Origin{Commit: commit, Digest: set.Digest()}}
}

func (n *etcdNode) wantEtcd(image, flag, probe string) {
	n.t.Helper()
	if got := n.read("etcd.yaml"); got.Digest != n.revision("", image, flag, probe).Manifests[0].Digest {
		n.t.Errorf("want image %s, flag %s and probe %s, got:\n%s", image, flag, probe, got.Data)
	}
	if n.oldStartedOnNewData {
		n.t.Error("etcd 3.6 was started on migrated data")
	}
}

func TestRollback_KeepsAnEtcdThatHasMigratedItsData(t *testing.T) {
	for name, image := range map[string]string{"with a tag": etcd37, "pinned by digest": etcd37ByDigest} {
		t.Run(name, func(t *testing.T) {
			n := newEtcdNode(t)
			bad := n.revision("c2", image, "--new", wrongProbe)
			err := n.apply(bad, lifecycle.RolledBack)
			n.wantEtcd(image, "--new", goodProbe)
			if !strings.Contains(err.Error(), "etcd keeps the image "+image) {
				t.Errorf("the error does not say that etcd keeps its image: %v", err)
			}

			n.apply(bad, lifecycle.Refused) //nolint:errcheck // the outcome tells
			n.write("etcd.yaml", "edited")
			if outcome, err := n.Heal(t.Context()); outcome != lifecycle.Confirmed {
				t.Fatalf("drift repair: %s, %v", outcome, err)
			}
			n.wantEtcd(image, "--new", goodProbe)
			n.apply(n.revision("c3", image, "--newer", goodProbe), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		})
	}
}

func TestRollback_RestoresAnEtcdThatHasNotMigratedItsData(t *testing.T) {
	n := newEtcdNode(t)
	n.apply(n.revision("c2", etcd37, "--bad", goodProbe), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
	n.wantEtcd(etcd36, "--old", goodProbe)
}

func TestRollback_KeepsAnUpgradedEtcdWithoutEvidence(t *testing.T) {
	n := newEtcdNode(t)
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		defer os.Remove(n.database()) //nolint:errcheck // the result shows if it stays
		return n.runEtcd(ctx, want)
	}
	n.apply(n.revision("c2", etcd37, "--new", wrongProbe), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
	n.wantEtcd(etcd37, "--new", goodProbe)
}

func TestRollback_KeepsAnUpgradedEtcdAfterACrash(t *testing.T) {
	for crashAt := 1; crashAt <= 2; crashAt++ {
		t.Run(fmt.Sprint("during health check ", crashAt), func(t *testing.T) {
			n := newEtcdNode(t)
			ctx, crash := context.WithCancel(t.Context())
			checks := 0
			n.judge = func(ctx context.Context, want health.DesiredState) error {
				err := n.runEtcd(ctx, want)
				if checks++; checks == crashAt {
					crash()
					return context.Cause(ctx)
				}
				return err
			}
			if outcome, err := n.Apply(ctx, n.revision("c2", etcd37, "--new", wrongProbe)); outcome != lifecycle.Interrupted {
				t.Fatalf("Apply() = %s, %v", outcome, err)
			}
			n.stop()
			n.start()
			if outcome, err := n.Resume(t.Context()); outcome != lifecycle.RolledBack {
				t.Fatalf("Resume() = %s, %v", outcome, err)
			}
			n.wantEtcd(etcd37, "--new", goodProbe)
		})
	}
}

func TestRollback_ReturnsToTheUpgradedEtcdIfTheDataWereMigratedAfterAll(t *testing.T) {
	n := newEtcdNode(t)
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		if image(n.read("etcd.yaml")) == etcd36 {
			n.setDataVersion("3.7.0") // the kubelet has started the new Pod at the last moment
		} else if n.version == "3.6.0" {
			return &health.UnhealthyError{Reason: "etcd has not started"}
		}
		return n.runEtcd(ctx, want)
	}
	n.apply(n.revision("c2", etcd37, "--new", wrongProbe), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
	n.oldStartedOnNewData = false
	n.wantEtcd(etcd37, "--new", goodProbe)
}

func TestRollback_IsGivenUpIfOnlyTheUpgradedEtcdDiffers(t *testing.T) {
	n := newEtcdNode(t)
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		n.runEtcd(ctx, want) //nolint:errcheck // it only migrates the data
		return &health.UnhealthyError{Reason: "etcd is slow"}
	}
	next := n.revision("c2", etcd37, "--new", goodProbe)
	n.apply(next, lifecycle.Degraded) //nolint:errcheck // the outcome tells
	n.wantEtcd(etcd37, "--new", goodProbe)

	n.judge = n.runEtcd
	if outcome, err := n.Resume(t.Context()); outcome != lifecycle.Confirmed {
		t.Fatalf("Resume() = %s, %v", outcome, err)
	}
	if stored := n.Store.State(); stored.Confirmed.Commit != "c2" || stored.Rejection(next.Digest) != nil {
		t.Errorf("state = %+v, want commit c2 confirmed and not blocked", stored)
	}
}

func TestRollback_ByAnOperatorKeepsAnEtcdThatHasMigratedItsData(t *testing.T) {
	n := newEtcdNode(t)
	ctx, interrupt := context.WithCancel(t.Context())
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		n.runEtcd(ctx, want) //nolint:errcheck // it only migrates the data
		interrupt()
		return context.Cause(ctx)
	}
	n.Apply(ctx, n.revision("c2", etcd37, "--new", wrongProbe)) //nolint:errcheck // it is interrupted
	if _, err := n.RollBack("an operator wants it"); err != nil {
		t.Fatal(err)
	}
	n.judge = n.runEtcd
	if outcome, err := n.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Fatalf("Resume() = %s, %v", outcome, err)
	}
	n.wantEtcd(etcd37, "--new", goodProbe)
}

func TestRollback_RestoresAnEtcdThatCrashesDuringTheLastSoak(t *testing.T) {
	for name, restartsAgent := range map[string]bool{"etcd crashes": false, "the agent stops first": true} {
		t.Run(name, func(t *testing.T) {
			n := newEtcdNode(t)
			withWeb := func(r state.Revision) state.Revision {
				r.Manifests = append(r.Manifests, revision("", "web=web:1").Manifests...)
				r.Digest = r.Manifests.Digest()
				return r
			}
			n.mustApply(withWeb(n.revision("c2", etcd36, "--old", goodProbe)), lifecycle.Confirmed)
			ctx, stopAgent := context.WithCancel(t.Context())
			defer stopAgent()
			n.judge = func(_ context.Context, want health.DesiredState) error { // Other members keep the data at the old version.
				if want.SkipsSoak || image(n.read("etcd.yaml")) == etcd36 {
					return nil
				}
				if restartsAgent {
					stopAgent()
				}
				return &health.UnhealthyError{Reason: "etcd has restarted"}
			}
			outcome, err := n.Apply(ctx, withWeb(n.revision("c3", etcd37, "--old", goodProbe)))
			if restartsAgent {
				n.stop()
				n.start()
				outcome, err = n.Resume(t.Context())
			}
			if outcome != lifecycle.RolledBack {
				t.Errorf("got %s, %v, want a rollback", outcome, err)
			}
			n.wantEtcd(etcd36, "--old", goodProbe)
		})
	}
}
