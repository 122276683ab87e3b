package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	finalUpgradeSubject = "kube-apiserver 1.36 after the final upgrade to 1.37"
	peerEtcdYAML        = "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\n" +
		"spec: {hostNetwork: true, containers: [{name: etcd, image: 'etcd:3.6.16', command: [etcd, '--listen-client-urls=http://127.0.0.1:2379']}]}\n"
)

// newAPIServerRevision returns a revision whose only Pod is an API server.
func newAPIServerRevision(t *testing.T, commit, release string, flags ...string) state.Revision {
	t.Helper()
	text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: kube-apiserver, namespace: kube-system}\n"+
		"spec: {hostNetwork: true, containers: [{name: main, image: 'kube-apiserver:%s', command: [kube-apiserver, %s]}]}\n", release, strings.Join(flags, ", "))
	manifest, err := render.Parse("kube-apiserver.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	set := render.Manifests{manifest}
	return state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit, Digest: set.Digest()}, Manifests: set}
}

// newEmulatingMachine returns a node that has taken the first step of an upgrade, and the revision from before it.
func newEmulatingMachine(t *testing.T) (*machine, state.Revision) {
	t.Helper()
	m := newMachine(t)
	old := newAPIServerRevision(t, "c1", "v1.36.3")
	m.apply(old, lifecycle.Confirmed)
	m.apply(newAPIServerRevision(t, "c2", "v1.37.2", "--emulated-version=1.36"), lifecycle.Confirmed)
	return m, old
}

func publishVersion(m *machine, effective string, err error) {
	m.AcquireSlot = func(context.Context, state.Revision, bool) error { return nil }
	m.ReadVersions = func(context.Context, time.Duration) ([]guard.ClusterNode, error) {
		if err != nil {
			return nil, err
		}
		return []guard.ClusterNode{{Name: "cp-2", Published: &guard.NodeVersions{Running: guard.Versions{APIServer: effective}}}}, nil
	}
}

func TestRollout_UpgradeIsFinalForWholeCluster(t *testing.T) {
	t.Run("a revert is refused until the final node has gone back", func(t *testing.T) {
		m, old := newEmulatingMachine(t)
		publishVersion(m, "1.37", nil)
		has(t, m.apply(old, lifecycle.Refused), finalUpgradeSubject)
		publishVersion(m, "1.36", nil)
		m.apply(old, lifecycle.Confirmed)
	})
	t.Run("an override forces the revert", func(t *testing.T) {
		m, old := newEmulatingMachine(t)
		publishVersion(m, "1.37", nil)
		old.Overrides = []nodeselect.Override{{Guard: nodeselect.VersionSkew, Of: finalUpgradeSubject}}
		m.apply(old, lifecycle.Confirmed)
	})
	t.Run("an operator's rollback is refused, but does not wait for a cluster that is down", func(t *testing.T) {
		m, old := newEmulatingMachine(t)
		old.Source = state.SourceOperator
		publishVersion(m, "1.37", nil)
		has(t, m.apply(old, lifecycle.Refused), finalUpgradeSubject)
		publishVersion(m, "", errors.New("connection refused"))
		m.apply(old, lifecycle.Confirmed)
	})
}

// versionServers responds to every request with the same /version.
type versionServers string

func (s versionServers) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(s)))}, nil
}

func TestRollout_AsksPeersWhetherUpgradeIsFinal(t *testing.T) {
	const format = `{"major": "1", "minor": "37", "emulationMajor": "1", "emulationMinor": "%d", "minCompatibilityMajor": "1", "minCompatibilityMinor": "%d"}`
	for name, tt := range map[string]struct {
		response string
		want     lifecycle.Outcome
	}{
		"a final peer prevents the revert":                    {fmt.Sprintf(format, 37, 36), lifecycle.Refused},
		"an emulating peer allows it":                         {fmt.Sprintf(format, 36, 35), lifecycle.Confirmed},
		"a peer that does not report its emulation allows it": {`{"major": "1", "minor": "37"}`, lifecycle.Confirmed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, old := newEmulatingMachine(t)
				m.addPeers(t, tt.response)
				if err := m.apply(old, tt.want); tt.want == lifecycle.Refused {
					has(t, err, finalUpgradeSubject)
				}
			})
		})
	}
}

func TestRollout_RemembersMinCompatibilityVersion(t *testing.T) {
	m := newMachine(t)
	m.apply(newAPIServerRevision(t, "c1", "v1.37.2", "--min-compatibility-version=1.37"), lifecycle.Confirmed)
	withoutFlag := newAPIServerRevision(t, "c2", "v1.37.2")
	m.apply(withoutFlag, lifecycle.Confirmed)
	m.stop()
	m.start()
	has(t, m.apply(newAPIServerRevision(t, "c3", "v1.36.3"), lifecycle.Refused), "kube-apiserver 1.36 after --min-compatibility-version=1.37")
	if got := m.Skew().PublishedVersions(withoutFlag.Manifests, nil).HighestMinCompatibility; got != "1.37" {
		t.Errorf("the node publishes the minimum compatibility version %q, want 1.37", got)
	}
}

// addPeers gives the machine two other etcd members, whose API servers answer every request with response. It must
// be called in a synctest bubble.
func (m *machine) addPeers(t *testing.T, response string) {
	t.Helper()
	m.write("etcd.yaml", peerEtcdYAML)
	members := &fakes.Etcd{}
	for range 2 {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "etcd.yaml"), []byte(peerEtcdYAML), 0o600); err != nil {
			t.Fatal(err)
		}
		member := fakes.NewKubelet(dir)
		member.CountStaticPods()
		members.Add(member, "etcd.yaml")
	}
	client := etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: members.Connect(0)})
	m.Cluster.Peers = peers.New(peers.Config{Etcd: client, Transport: versionServers(response), File: filepath.Join(t.TempDir(), "peers.json")})
	m.rebuild()
	time.Sleep(time.Minute) // The members start.
}
