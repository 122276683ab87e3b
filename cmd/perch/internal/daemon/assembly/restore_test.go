package assembly

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

const standInYAML = `apiVersion: v1
kind: Pod
metadata: {name: NAME, namespace: kube-system, annotations: {perch/stands-in-for: app=NAME}}
spec: {containers: [{name: NAME, image: "NAME:v1.37.2", command: [NAME]}]}
`

// kubeletWithoutServer is the kubelet of a node that has booted while its API server is down.
type kubeletWithoutServer struct{ Kubelet }

func (kubeletWithoutServer) InspectNormalPods(context.Context, standin.Rule, bool) (standin.Observation, error) {
	return standin.Observation{APIServerDown: true}, nil
}

// confirmStandIns records a revision with a stand-in for each program as confirmed.
func confirmStandIns(t *testing.T, stateDir string, programs ...string) {
	t.Helper()
	var revision state.Revision
	var ownership state.Ownership
	for _, program := range programs {
		m, err := render.Parse(program+".yaml", []byte(strings.ReplaceAll(standInYAML, "NAME", program)))
		if err != nil {
			t.Fatal(err)
		}
		revision.Manifests = append(revision.Manifests, m)
		ownership.Files = append(ownership.Files, m.File)
	}
	revision.Digest = revision.Manifests.Digest()
	store, err := state.Open(stateDir)
	if err != nil {
		t.Fatal(err)
	}
	stored := store.State()
	stored.Confirmed = &revision.Origin
	if err := errors.Join(store.Stage(revision), store.Confirm(stored, ownership), store.Close()); err != nil {
		t.Fatal(err)
	}
}

func newRestoringConfig(t *testing.T) config.AgentConfiguration {
	t.Helper()
	repository, _ := fleetWithPod(t)
	text := fmt.Sprintf(agenttest.Header+"source: {url: %q}\nnode: {name: cp-1}\nkubelet: {staticPodPath: %q, healthz: \"http://127.0.0.1:1/healthz\"}\nstate: {dir: %q, volumes: %q}\n",
		repository, t.TempDir(), t.TempDir(), t.TempDir())
	c, err := config.Parse(filepath.Join(t.TempDir(), "perch.yaml"), []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAwaitRestore_RunsStandInsExceptForTheControlPlane(t *testing.T) {
	c := newRestoringConfig(t)
	manifestDir, stateDir := c.Kubelet.StaticPodPath, c.State.Dir
	confirmStandIns(t, stateDir, "haproxy", "kube-apiserver")
	before, err := os.ReadFile(filepath.Join(stateDir, "state.json"))
	if err := errors.Join(err, state.SaveRestore(stateDir, state.Restore{Phase: state.RestoreMovedOut}), NewControlNode(c).HoldAfterRestore()); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		log, _ := test.NewNullLogger()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if awaitRestore(ctx, c, Options{Log: log, OnHeartbeat: func(time.Duration) {}, Dependencies: Dependencies{Kubelet: kubeletWithoutServer{}}}) {
			t.Error("the agent would run during the restore")
		}
	})
	if files, _ := filepath.Glob(manifestDir + "/*"); !slices.Equal(files, []string{manifestDir + "/haproxy.yaml"}) {
		t.Errorf("manifests = %q, want only the load balancer", files)
	}
	if after, err := os.ReadFile(filepath.Join(stateDir, "state.json")); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the suspended agent has written the state, which the restore owns: %v", err)
	}
}

// replaceMemberData gives a data directory an empty database, and a write-ahead log that names a cluster.
func replaceMemberData(t *testing.T, dataDir string, clusterID uint64) {
	t.Helper()
	metadata := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), clusterID)
	record := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 1)
	record = protowire.AppendBytes(protowire.AppendTag(record, 3, protowire.BytesType), metadata)
	segment := slices.Concat(binary.LittleEndian.AppendUint64(nil, uint64(len(record))), record, make([]byte, 8))
	member := filepath.Join(dataDir, "member")
	err := errors.Join(
		os.RemoveAll(member),
		os.MkdirAll(filepath.Join(member, "snap"), 0o700),
		os.MkdirAll(filepath.Join(member, "wal"), 0o700),
		os.WriteFile(filepath.Join(member, "snap", "db"), nil, 0o600),
		os.WriteFile(filepath.Join(member, "wal", "0-0.wal"), segment, 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
}

func TestAgent_ResumesOnceTheDataOfARestoreIsReplaced(t *testing.T) {
	for name, canRun := range map[string]func(*testing.T, config.AgentConfiguration, Options) bool{
		"a suspended agent": func(t *testing.T, c config.AgentConfiguration, options Options) (hasResumed bool) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				hasResumed = awaitRestore(ctx, c, options)
			})
			return hasResumed
		},
		"an agent that starts": func(t *testing.T, c config.AgentConfiguration, options Options) bool {
			node, err := Assemble(c, options)
			if errors.Is(err, state.ErrRestoring) {
				return false
			}
			if err == nil {
				err = node.Close()
			}
			if err != nil {
				t.Fatal(err)
			}
			return true
		},
	} {
		t.Run(name, func(t *testing.T) {
			const clusterID = 7
			c := newRestoringConfig(t)
			log, _ := test.NewNullLogger()
			options := Options{Log: log, OnHeartbeat: func(time.Duration) {}, Dependencies: Dependencies{Kubelet: kubeletWithoutServer{}}}
			journal := state.Restore{Phase: state.RestoreMovedIn, IncomingClusterID: clusterID, DataDir: t.TempDir()}
			replaceMemberData(t, journal.DataDir, clusterID)
			if err := errors.Join(etcd.MarkRestoreData(journal, ""), state.SaveRestore(c.State.Dir, journal)); err != nil {
				t.Fatal(err)
			}
			if canRun(t, c, options) {
				t.Error("the agent runs on the data of an unfinished restore")
			}
			replaceMemberData(t, journal.DataDir, clusterID)
			if !canRun(t, c, options) {
				t.Error("the agent stays suspended")
			}
		})
	}
}
