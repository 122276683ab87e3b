package rollout_test

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// keyedMachine is a machine whose API server reads its keys from a directory on the host.
type keyedMachine struct {
	*machine
	keysDir string
}

// newKeyedMachine returns a node that runs an API server with the given encryption keys.
func newKeyedMachine(t *testing.T, keys string) keyedMachine {
	t.Helper()
	m := keyedMachine{machine: newMachine(t), keysDir: t.TempDir()}
	m.Volumes = volumes.New(t.TempDir())
	m.rebuild()
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	m.writeKeyFile("sa.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
	m.applyKeys(keys, lifecycle.Confirmed)
	return m
}

func (m keyedMachine) writeKeyFile(name, content string) {
	if err := os.WriteFile(filepath.Join(m.keysDir, name), []byte(content), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// applyKeys applies a revision with keys such as "new-old", of which the first one encrypts. It returns the error's text.
func (m keyedMachine) applyKeys(keys string, want lifecycle.Outcome) string {
	m.t.Helper()
	return fmt.Sprint(m.tryKeys(keys, want))
}

func (m keyedMachine) tryKeys(keys string, want lifecycle.Outcome) error {
	m.t.Helper()
	config := "resources:\n- resources: [secrets]\n  providers:\n"
	for name := range strings.SplitSeq(keys, "-") {
		config += fmt.Sprintf("  - secretbox: {keys: [{name: %s, secret: %[1]s}]}\n", name)
	}
	m.writeKeyFile(keys, config)
	text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: kube-apiserver, namespace: kube-system}\nspec:\n"+
		"  containers: [{name: main, image: 'kube-apiserver:v1.37.2', volumeMounts: [{name: keys, mountPath: /keys}],\n"+
		"    command: [kube-apiserver, --service-account-signing-key-file=/keys/sa.key, --encryption-provider-config=/keys/%s]}]\n"+
		"  volumes: [{name: keys, hostPath: {path: %q}}]\n", keys, m.keysDir)
	manifest, err := render.Parse("kube-apiserver.yaml", []byte(text))
	if err != nil {
		m.t.Fatal(err)
	}
	set := render.Manifests{manifest}
	return m.apply(state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: keys, Digest: set.Digest()}, Manifests: set}, want)
}

func (m keyedMachine) publish() *guard.NodeVersions {
	return m.Skew().PublishedVersions(render.Manifests{m.read("kube-apiserver.yaml")}, nil)
}

// joinCluster makes the node see one other control-plane node.
func (m keyedMachine) joinCluster(published func() *guard.NodeVersions) {
	m.AcquireSlot = func(context.Context, state.Revision, bool) error { return nil }
	m.ReadVersions = func(context.Context, time.Duration) ([]guard.ClusterNode, error) {
		return []guard.ClusterNode{{Name: "cp-2", IsControlPlane: true, IsInGroup: true, Published: published()}, {Name: "worker"}}, nil
	}
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

func TestRollout_KeyReachesEveryAPIServerFirst(t *testing.T) {
	t.Run("each step of a rotation waits for the other node", func(t *testing.T) {
		m := newKeyedMachine(t, "old")
		m.Storage = &surveyedNode{} // No object needs the old key.
		m.rebuild()
		other := newKeyedMachine(t, "old")
		m.joinCluster(other.publish)
		m.applyKeys("old-new", lifecycle.Confirmed)
		wantText(t, m.applyKeys("new-old", lifecycle.Held), "the secretbox key new, which the API server of cp-2 does not have")
		other.applyKeys("old-new", lifecycle.Confirmed)
		m.applyKeys("new-old", lifecycle.Confirmed)
		wantText(t, m.applyKeys("new", lifecycle.Held), "with which the API server of cp-2 still stores secrets")
		other.applyKeys("new-old", lifecycle.Confirmed)
		m.applyKeys("new", lifecycle.Confirmed)
	})
	t.Run("a node that publishes nothing is judged by this node's keys", func(t *testing.T) {
		m := newKeyedMachine(t, "old")
		m.joinCluster(func() *guard.NodeVersions { return nil })
		wantText(t, m.applyKeys("new-old", lifecycle.Held), "judged by this node's current keys")
		m.applyKeys("old-new", lifecycle.Confirmed)
		m.applyKeys("new-old", lifecycle.Confirmed)
	})
	t.Run("a node outside its group counts with its own keys while it is ready", func(t *testing.T) {
		m := newKeyedMachine(t, "old")
		other := guard.ClusterNode{Name: "cp-2", IsControlPlane: true, IsReady: true, Published: newKeyedMachine(t, "old").publish()}
		m.joinCluster(nil)
		m.ReadVersions = func(context.Context, time.Duration) ([]guard.ClusterNode, error) {
			return []guard.ClusterNode{other}, nil
		}
		m.applyKeys("old-new", lifecycle.Confirmed)
		wantText(t, m.applyKeys("new-old", lifecycle.Held), "the API server of cp-2, in no rollout group but ready, does not have")
		other.IsReady = false
		m.applyKeys("new-old", lifecycle.Confirmed)
	})
	t.Run("only a change that no node can make first needs another commit", func(t *testing.T) {
		m := newKeyedMachine(t, "old")
		m.joinCluster(newKeyedMachine(t, "old").publish)
		needsCommit := func() bool {
			preflight, ok := errors.AsType[*rollout.PreflightError](m.tryKeys("new-old", lifecycle.Held))
			return ok && preflight.Wait.NeedsCommit
		}
		atOnce := needsCommit()
		m.applyKeys("old-new", lifecycle.Confirmed)
		if afterStep := needsCommit(); !atOnce || afterStep {
			t.Errorf("NeedsCommit is %t without the first step and %t after it", atOnce, afterStep)
		}
	})
	t.Run("a single API server needs no steps", func(t *testing.T) {
		newKeyedMachine(t, "old").applyKeys("new-old", lifecycle.Confirmed)
	})
	t.Run("a key that may still be rolled back is not published", func(t *testing.T) {
		m := newKeyedMachine(t, "old")
		m.judge = func(context.Context, health.DesiredState) error {
			if keys := m.publish().Keys.Encrypts["secrets"]; len(keys) != 1 {
				return errors.New("the new key is published during the change")
			}
			return nil
		}
		m.applyKeys("old-new", lifecycle.Confirmed)
		if keys := m.publish().Keys.Encrypts["secrets"]; len(keys) != 2 {
			t.Errorf("published keys = %q, want two", keys)
		}
	})
	t.Run("the members of etcd count without the Kubernetes API", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := newKeyedMachine(t, "old")
			m.addPeers(t, "ok")
			wantText(t, m.applyKeys("new-old", lifecycle.Held), "judged by this node's current keys")
		})
	})
}

func TestRollout_RestoresKeysThatEveryAPIServerHasLost(t *testing.T) {
	loseKeys := func(m keyedMachine) keyedMachine {
		text := string(m.read("kube-apiserver.yaml").Content())
		m.write("kube-apiserver.yaml", regexp.MustCompile(`--encryption-provider-config=[^\]\s]*`).ReplaceAllString(text, "--v=1"))
		return m
	}
	m := loseKeys(newKeyedMachine(t, "old"))
	m.joinCluster(loseKeys(newKeyedMachine(t, "old")).publish)
	m.LeaveDrift = true
	m.FindRegression = func(context.Context) (string, error) { return "on node cp-2, a Pod is failing", nil }
	wantText(t, m.applyKeys("new-old", lifecycle.Held), "the secretbox key new, which the API server of cp-2 does not have")
	m.applyKeys("old-new", lifecycle.Confirmed)
}
