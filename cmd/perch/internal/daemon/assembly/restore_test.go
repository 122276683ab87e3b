package assembly

import (
	"bytes"
	"context"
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

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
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

func TestAwaitRestore_RunsStandInsExceptForTheControlPlane(t *testing.T) {
	repository, _ := fleetWithPod(t)
	manifestDir, stateDir := t.TempDir(), t.TempDir()
	text := fmt.Sprintf("apiVersion: perch/v1alpha1\nkind: AgentConfiguration\nsource: {url: %q}\nnode: {name: cp-1}\nkubelet: {staticPodPath: %q, healthz: \"http://127.0.0.1:1/healthz\"}\nstate: {dir: %q, volumes: %q}\n",
		repository, manifestDir, stateDir, t.TempDir())
	c, err := config.Parse(filepath.Join(t.TempDir(), "perch.yaml"), []byte(text))
	if err != nil {
		t.Fatal(err)
	}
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
