package rollout_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// returnNode applies revisions that differ in the image of one Pod.
type returnNode struct{ *machine }

func newWebRevision(name string) state.Revision { return revision(name, "web=web:"+name) }

func (n returnNode) run(names ...string) {
	n.t.Helper()
	for _, name := range names {
		n.mustApply(newWebRevision(name), lifecycle.Confirmed)
	}
}

// failSince reports the Pod as failing since the update to a revision, and as last seen so at the given tick.
func (n returnNode) failSince(name string, lastSeen state.Tick) {
	n.t.Helper()
	for _, update := range n.Store.State().RecentUpdates() {
		if update.Commit == name {
			failing := []state.FailingPod{{File: "web.yaml", Update: update.Tick, LastSeen: lastSeen}}
			requireNoError(n.t, n.Store.RecordSuspects(failing))
			stateFile := filepath.Join(n.Store.Dir(), "state.json")
			requireNoError(n.t, os.Chtimes(stateFile, time.Time{}, time.Unix(1, 0)))
			requireNoError(n.t, errors.Join(n.Store.RecordSuspects(failing), n.Store.RecordSuspects(nil)))
			if info, err := os.Stat(stateFile); err != nil || info.ModTime().Unix() != 1 {
				n.t.Errorf("the state was written again without news: %v", err)
			}
		}
	}
}

func (n returnNode) now() state.Tick { return n.Store.State().Facts.Clock }

// isLoggedAsReturn applies a revision, and reports whether the log marks the change as a return.
func (n returnNode) isLoggedAsReturn(next state.Revision) bool {
	n.t.Helper()
	var log strings.Builder
	n.Log.(*logrus.Logger).SetOutput(&log)
	n.mustApply(next, lifecycle.Confirmed)
	return strings.Contains(log.String(), "return=true")
}

func TestRollout_RecognizesAReturn(t *testing.T) {
	rollBackTo := func(n returnNode, name string) { n.mustApply(fromOperator(newWebRevision(name)), lifecycle.Confirmed) }
	for name, test := range map[string]struct {
		// history runs after the node has confirmed the revisions "first" and "a". An update to "a" follows.
		history func(n returnNode)
		want    bool
	}{
		"the revert of the last commit": {func(n returnNode) { n.run("b") }, true},
		"the agent has restarted":       {func(n returnNode) { n.run("b"); n.stop(); n.start() }, true},
		"the last commit is suspect":    {func(n returnNode) { n.run("b"); n.failSince("b", n.now()) }, true},
		"drift was repaired": {func(n returnNode) {
			n.run("b")
			n.write("web.yaml", pod("web", "web:edited"))
			n.run("b")
		}, true},
		"a commit was rolled back before the last one": {func(n returnNode) {
			n.judge = unhealthyWith("web:bad")
			n.mustApply(newWebRevision("bad"), lifecycle.RolledBack)
			n.run("b")
		}, true},
		"an operator's rollback has failed before the last commit": {func(n returnNode) {
			n.judge = unhealthyWith("web:first")
			n.mustApply(fromOperator(newWebRevision("first")), lifecycle.RolledBack)
			n.run("b")
		}, true},
		"the revision was the fix of a suspect one": {func(n returnNode) { n.failSince("first", 0); n.run("b") }, true},
		"it was suspect, but has been confirmed again": {func(n returnNode) {
			n.failSince("a", n.now())
			n.run("b", "a", "c")
		}, true},

		"another revision lies between": {func(n returnNode) { n.run("b", "c") }, false},
		"the revision was suspect":      {func(n returnNode) { n.failSince("a", n.now()); n.run("b") }, false},
		"it became suspect afterward":   {func(n returnNode) { n.run("b"); n.failSince("a", 0) }, false},
		"it did not fix a suspect one":  {func(n returnNode) { n.failSince("first", n.now()); n.run("b") }, false},
		"the node left it by a return":  {func(n returnNode) { n.run("first") }, false},
		"the node left it by a rollback": {func(n returnNode) {
			n.run("b", "c", "a")
			rollBackTo(n, "b")
		}, false},
		"an operator's rollback has replaced a change from it": {func(n returnNode) {
			n.run("b", "c", "a")
			n.interruptAt(newWebRevision("d"), "web:d")
			n.hold(holdAt(newWebRevision("b")))
			rollBackTo(n, "b")
			n.hold(release)
		}, false},
		"a return to it has been rolled back": {func(n returnNode) {
			n.run("b")
			n.judge = unhealthyWith("web:a")
			n.mustApply(newWebRevision("a"), lifecycle.RolledBack)
			n.judge = unhealthyWith("")
			_, err := n.Retry([]string{newWebRevision("a").Digest})
			requireNoError(n.t, err)
		}, false},
		"the change is a fix": {func(n returnNode) { n.run("b"); n.interruptAt(newWebRevision("c"), "web:c") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := returnNode{newMachine(t)}
			n.run("base", "first", "a")
			test.history(n)
			if got := n.isLoggedAsReturn(newWebRevision("a")); got != test.want {
				t.Errorf("the change is a return: %t, want %t", got, test.want)
			}
		})
	}
	t.Run("adopted manifests were never confirmed", func(t *testing.T) {
		n := returnNode{newMachine(t)}
		n.write("web.yaml", string(newWebRevision("a").Manifests[0].Data))
		n.run("b")
		if n.isLoggedAsReturn(newWebRevision("a")) {
			t.Error("the change is a return")
		}
	})
}

func TestReturn_PassesEveryCheckOfAnUpdate(t *testing.T) {
	for name, test := range map[string]struct {
		obstruct func(n returnNode, next *state.Revision)
		want     lifecycle.Outcome
	}{
		"the slot":   {func(n returnNode, _ *state.Revision) { n.among().answer = notNow }, lifecycle.Held},
		"the window": {func(n returnNode, next *state.Revision) { *next = opensIn(n.t, 5, *next) }, lifecycle.Held},
		"a refusal": {func(n returnNode, _ *state.Revision) {
			n.answers = func(context.Context) error { return errors.New("connection refused") }
		}, lifecycle.Refused},
	} {
		t.Run(name, func(t *testing.T) {
			n := returnNode{newMachine(t)}
			n.run("a", "b")
			next := newWebRevision("a")
			if !n.Store.State().IsReturn(next.Digest) {
				t.Fatal("the change is no return")
			}
			test.obstruct(n, &next)
			n.mustApply(next, test.want)
		})
	}
}
