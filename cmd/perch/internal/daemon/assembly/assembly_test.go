package assembly

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/status"
)

// fleetWithPod returns a repository, and a function that commits a Pod with another image to it.
func fleetWithPod(t *testing.T) (string, func(image string)) {
	t.Helper()
	r := gittest.New(t)
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: ., nodeSelector: {}}]\n")
	r.Write("kustomization.yaml", "resources: [pod.yaml]\n")
	return r.Dir, func(image string) {
		r.Write("pod.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec: {containers: [{name: a, image: \""+image+"\"}]}\n")
		r.CommitAll(image)
	}
}

// A fix replaces a revision that is being rolled back. The last event must not be the bad one.
func TestTheFixOfAFailingRevisionIsReportedLast(t *testing.T) {
	repository, push := fleetWithPod(t)
	dir := t.TempDir()
	file := agenttest.WriteConfig(t, t.TempDir(), "source: {url: "+repository+"}", "kubelet: {staticPodPath: "+dir+"}")
	c, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	var a *agent.Agent
	check := func(ctx context.Context, want health.DesiredState) error {
		switch want.Running[0].Pod.Spec.Containers[0].Image {
		case "a:bad":
			return &health.UnhealthyError{Reason: "it crashes"}
		case "a:1":
			if a.Rollout.ActiveRollback() != nil { // the rollback waits until it is replaced
				push("a:fixed")
				<-ctx.Done()
				return context.Cause(ctx)
			}
		}
		return nil
	}
	adjust := func(r *rollout.Dependencies, _ *agent.Dependencies) { r.Node = HealthCheckNode{r.Node, check} }
	n, err := Assemble(c, Options{Log: log, Dependencies: Dependencies{Adjust: adjust}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close() //nolint:errcheck // the test is over
	a = n.Agent
	a.RollbackPollInterval = 50 * time.Millisecond
	watcher := notices.NewWatcher(nil, a.Status())
	var told []string
	a.Subscribe(func(now status.Node, synced bool) {
		if !synced {
			return
		}
		for _, e := range watcher.Next(now) {
			told = append(told, string(e.Kind)+" "+e.Revision.Subject)
		}
	})
	for _, image := range []string{"a:1", "a:bad"} {
		push(image)
		a.Sync(t.Context()) //nolint:errcheck // what is told says how it went
	}
	if got := strings.Join(told, ", "); got != "Confirmed a:1, RolledBack a:bad, Confirmed a:fixed" || watcher.Summary().Outcome != "Confirmed" {
		t.Errorf("told is %q; the node stands at %s", got, watcher.Summary().Outcome)
	}
}

func TestAssemble_ReadOnly(t *testing.T) {
	repository, push := fleetWithPod(t)
	push("a:1")
	stateDir := filepath.Join(t.TempDir(), "state")
	c, err := config.Load(agenttest.WriteConfig(t, t.TempDir(), "source: {url: "+repository+"}", "state: {dir: "+stateDir+"}"))
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	prepare := func(t *testing.T) {
		n, err := Assemble(c, Options{Log: log, ReadOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		if polled := n.Agent.Poller.Poll(t.Context()); polled.Err != nil || len(polled.Revision.Manifests) != 1 {
			t.Errorf("prepared %d manifests, want 1: %v", len(polled.Revision.Manifests), polled.Err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}

	t.Run("leaves no files behind", func(t *testing.T) {
		temporary := t.TempDir()
		t.Setenv("TMPDIR", temporary)
		prepare(t)
		if _, err := os.Stat(stateDir); err == nil {
			t.Error("the state directory was created")
		}
		if left, _ := filepath.Glob(filepath.Join(temporary, "*")); len(left) > 0 {
			t.Errorf("temporary files are left: %v", left)
		}
	})
	t.Run("works while another agent holds the lock", func(t *testing.T) {
		running, err := Assemble(c, Options{Log: log})
		if err != nil {
			t.Fatal(err)
		}
		defer running.Close() //nolint:errcheck // The test is over.
		prepare(t)
	})
}
