package fleet

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestCluster_PublishesSettingsWithTheCommit(t *testing.T) {
	failed := &state.SettingsStatus{Commit: c1, State: state.SettingsFailed, Reason: "wrong key"}
	wantFailed := func(t *testing.T, a agent) {
		t.Helper()
		if m, err := FindNode(t.Context(), a.config, "a"); err != nil || m.Settings == nil || m.Settings.Reason != failed.Reason {
			t.Errorf("FindNode() = %+v, %v; want the settings %+v", m, err, failed)
		}
	}
	t.Run("in one request, which an idle node does not repeat", func(t *testing.T) {
		c := newCluster(t, "a")
		a := c.agent("a", t.TempDir())
		a.Settle(t.Context(), in(cp, c1), true)
		c.requests()
		node := in(cp, c1).ran().node(true)
		node.Settings = failed
		a.SyncStatus(t.Context(), node)
		a.SyncStatus(t.Context(), node)
		if got, want := c.requests(), []string{"PATCH " + nodesPath + "/a"}; !slices.Equal(got, want) {
			t.Errorf("requests = %q, want %q", got, want)
		}
		wantFailed(t, a)
	})
	t.Run("without rollout slots", func(t *testing.T) {
		a := newCluster(t, "a").agent("a", "")
		a.timeouts.shutdown = time.Minute
		summary := standing(lifecycle.Confirmed)
		summary.Settings = failed
		a.Report(summary)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // Serve sends what is pending before it returns.
		a.Serve(ctx)
		wantFailed(t, a)
	})
	t.Run("without an enrollment", func(t *testing.T) {
		node := in(cp, c1).ran().node(true)
		node.Settings = failed
		if got := newUnenrolledStatus(node, "").Settings; got == nil || got.State != failed.State {
			t.Errorf("the mark has the settings %+v, want %+v", got, failed)
		}
	})
}

func TestPublishedSettings_AreBoundedAndPrintable(t *testing.T) {
	text := "\x1b[2J\n" + strings.Repeat("x", 5000)
	settings := &state.SettingsStatus{Commit: text, State: state.SettingsState(text), Reason: text, Overridden: slices.Repeat([]string{text}, 50)}
	var m Member
	m.parseSettings(toJSON(publishedSettings{Current: settings, Failures: slices.Repeat([]SettingsFailure{{Commit: text, Reason: text}}, 50)}))
	if m.Settings == nil || len(m.SettingsFailures) == 0 {
		t.Fatalf("the annotation was ignored: %+v", m)
	}
	for side, got := range map[string]string{"written": publishedSettings{Current: settings}.encode(), "read": toJSON([]any{m.Settings, m.SettingsFailures})} {
		if len(got) > 4<<10 || strings.Contains(got, `\u001b`) || strings.Contains(got, `\n`) {
			t.Errorf("the %s value is too long, or not printable: %s", side, got)
		}
	}
}

func TestSettingsFailures_AreLimitedInNumberAndAge(t *testing.T) {
	var failures []SettingsFailure
	for i := range 10 {
		failures = updateSettingsFailures(failures, &state.SettingsStatus{Commit: fmt.Sprint(i), State: state.SettingsFailed}, noon)
	}
	if len(failures) != maxSettingsFailures || failures[0].Commit != "9" {
		t.Errorf("failures = %+v, want the newest %d", failures, maxSettingsFailures)
	}
	if got := updateSettingsFailures(failures, nil, noon.Add(maxRollbackAge+time.Hour)); len(got) != 0 {
		t.Errorf("old failures = %+v, want none", got)
	}
}

func TestCluster_GetsASlotDespiteFailedSettings(t *testing.T) {
	c := newCluster(t, "a", "b")
	first := cp
	first.Name = "first"
	node := in(first, c1).ran().node(true)
	node.Settings = &state.SettingsStatus{Commit: c1, State: state.SettingsFailed}
	c.agent("a", t.TempDir()).SyncStatus(t.Context(), node)
	b := c.agent("b", t.TempDir())
	b.Settle(t.Context(), in(cp, c1, first), true)
	if err := b.Acquire(t.Context(), in(cp, c1, first)); err != nil {
		t.Errorf("the next group waits: %v", err)
	}
}

func TestJudgeCommit_IgnoresFailedSettingsBeforeABarrier(t *testing.T) {
	m := Member{Newest: c2, Settings: &state.SettingsStatus{Commit: c1, State: state.SettingsFailed}}
	m.Commit = c1
	m.DesiredCommit = c1
	if v := JudgeCommit(Fleet{Members: []Member{m}}, c2, func(string) bool { return false }); v.Outcome != lifecycle.Held || v.Failure != nil {
		t.Errorf("verdict = %+v, want a wait", v)
	}
}
