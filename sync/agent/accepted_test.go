package agent

import (
	"io"
	"os"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// A poll during a rollback prepares a commit, and does not accept it. Were it applied so, a server could rewind the node to the commit before.
func TestAPreparedCommitIsAcceptedBeforeItIsApplied(t *testing.T) {
	repo := gittest.New(t)
	repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n")
	repo.Write("pods/kustomization.yaml", "resources: [web.yaml]\n")
	repo.Write("pods/web.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: kube-system}\nspec: {containers: [{name: a, image: \"web:1\"}]}\n")
	repo.Git("add", "-A")
	repo.Git("commit", "-qm", "web")
	a := following(t, repo.Dir)
	polled := a.Poller.Poll(t.Context())
	if polled.Err != nil {
		t.Fatal(polled.Err)
	}
	next := polled.Revision
	requeue := func() (lifecycle.Outcome, error) {
		result := a.Reconcile(t.Context(), TriggerRequeue)
		return result.Outcome, result.Err
	}
	move := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	move(repo.Dir, repo.Dir+".away")
	if outcome, err := requeue(); outcome != lifecycle.Failed {
		t.Errorf("without Git: %s, %v", outcome, err)
	}
	move(repo.Dir+".away", repo.Dir)
	if outcome, err := requeue(); outcome != lifecycle.Confirmed {
		t.Fatal(outcome, err)
	}
	if accepted, err := a.Store.LoadAccepted(a.Poller.Source.Follows()); err != nil || accepted.Commit != next.Commit || a.record.last.PollResult != "new" {
		t.Errorf("accepted %q after the poll %q, %v", accepted.Commit, a.record.last.PollResult, err)
	}
	if outcome, err := requeue(); outcome != lifecycle.Unchanged || a.record.last.PollResult != "" {
		t.Errorf("an accepted commit: %s after the poll %q, %v", outcome, a.record.last.PollResult, err)
	}
}

// following returns an agent of a node without a kubelet.
func following(t *testing.T, url string) *Agent {
	t.Helper()
	store, err := state.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() }) //nolint:errcheck // the test is over
	source, err := gitsrc.New(gitsrc.Config{URL: url, Ref: "main", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	dir := t.TempDir()
	return New(Dependencies{
		Poller:     &Poller{Node: nodeselect.Node{Name: "n"}, Source: source, Store: store, Log: log},
		Rollout:    rollout.New(rollout.WithoutChecks(manifestdir.New(dir), volumes.New(t.TempDir()), store, log), rollout.Settings{}),
		Store:      store,
		Log:        log,
		Fleet:      NoFleet,
		Node:       Unobserved,
		Data:       NoData,
		Host:       NoHost,
		DirWatcher: &Inotify{Path: dir, Log: log},
		Heartbeat:  func(time.Duration) {},
	}, Settings{})
}
