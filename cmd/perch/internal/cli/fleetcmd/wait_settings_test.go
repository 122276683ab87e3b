package fleetcmd

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// settingsSite is a waitSite whose nodes publish any state of their agent settings.
type settingsSite struct {
	*waitSite
	fleetFile string
	stateDirs map[string]string
}

func newSettingsSite(t *testing.T) *settingsSite {
	t.Helper()
	s := &settingsSite{waitSite: newWaitSite(t), stateDirs: map[string]string{"cp-1": t.TempDir(), "cp-2": t.TempDir()}}
	s.fleetFile = "apiVersion: perch/v1alpha1\nkind: Fleet\n" +
		"overlays: [{path: cp-1, nodeNames: [cp-1]}, {path: cp-2, nodeNames: [cp-2]}]\nnodes: [{name: cp-1}, {name: cp-2}]\n"
	return s
}

// commitSettings commits a metrics endpoint for the nodes that match a pattern.
func (s *settingsSite) commitSettings(pattern string, port int) string {
	return s.repo.Commit("perch.yaml", s.fleetFile+fmt.Sprintf("agents: [{nodeNames: [%q], metrics: {listen: '127.0.0.1:%d'}}]\n", pattern, port))
}

func (s *settingsSite) commitReadme() string { return s.repo.Commit("README.md", s.repo.Head()) }

func (s *settingsSite) newConfig(node string) fleet.Config {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return fleet.Config{Access: apiclient.Access{Kubeconfig: s.kubeconfig, Node: node, Namespace: apiclient.DefaultNamespace, Log: log}}
}

// publish lets a new agent report that it runs a commit.
func (s *settingsSite) publish(node, commit string, settings *state.SettingsStatus) {
	s.t.Helper()
	origin := &state.Origin{Commit: commit, Digest: "same"}
	current := status.Node{Confirmed: origin, Desired: origin, Settings: settings, Place: &nodeselect.Place{Group: nodeselect.Group{Name: "all"}}}
	if delay := fleet.New(s.newConfig(node), s.stateDirs[node]).SyncStatus(s.t.Context(), current); delay != 0 {
		s.t.Fatalf("%s has not published its status", node)
	}
}

func (s *settingsSite) inspect(commit string) (*waiter, fleet.Fleet) {
	s.t.Helper()
	w := &waiter{config: s.newConfig("cp-1"), stderr: io.Discard, clone: findClone(), commit: commit}
	f, err := w.inspectFleet(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return w, f
}

// wantResult judges a commit once. A wait goes on while the outcome is Held.
func (s *settingsSite) wantResult(commit string, outcome lifecycle.Outcome, text string) *WaitResult {
	s.t.Helper()
	w, f := s.inspect(commit)
	result := w.judgeFleet(s.t.Context(), f, commit)
	if out := strings.Join(result.formatLines(), "\n"); result.Outcome != outcome || result.isStalled || !strings.Contains(out, text) {
		s.t.Errorf("got %s, want %s and %q in:\n%s", result.Outcome, outcome, text, out)
	}
	return result
}

func newSettings(commit string, s state.SettingsState, overridden ...string) *state.SettingsStatus {
	settings := &state.SettingsStatus{Commit: commit, State: s, Overridden: overridden}
	if s != state.SettingsApplied {
		settings.Reason = "the cause"
	}
	return settings
}

func TestWait_AgreesWithTheOtherReportsOnSettings(t *testing.T) {
	s := newSettingsSite(t)
	commit := s.commitSettings("cp-*", 9435)
	later := s.commitReadme()
	for _, test := range []struct {
		state   state.SettingsState
		awaited string
		outcome lifecycle.Outcome
		text    string
		posted  string
		verdict string
	}{
		{state.SettingsPending, commit, lifecycle.Held, "are pending: the cause", "pending 1 of 2 nodes; agent settings not applied: cp-2", fleetview.VerdictChanging},
		{state.SettingsPending, later, lifecycle.Held, "are pending: the cause", "pending 1 of 2", fleetview.VerdictChanging},
		{"OfALaterRelease", commit, lifecycle.Held, "are pending: the cause", "pending 1 of 2", fleetview.VerdictChanging},
		{state.SettingsFailing, commit, lifecycle.Held, "do not work yet: the cause", "pending 1 of 2", fleetview.VerdictNeedsAttention},
		{state.SettingsFailing, later, lifecycle.Confirmed, "not caused by this commit: on cp-2", "success", fleetview.VerdictNeedsAttention},
		{state.SettingsFailed, commit, lifecycle.Refused, "do not work on node cp-2: the cause", "failure agent settings failed on cp-2: the cause", fleetview.VerdictNeedsAttention},
		{state.SettingsFailed, later, lifecycle.Confirmed, "do not work: the cause", "success 2 of 2 nodes; agent settings of another commit fail: cp-2", fleetview.VerdictNeedsAttention},
		{state.SettingsApplied, commit, lifecycle.Confirmed, "on cp-2, the node's own configuration overrides metrics.listen", "success 2 of 2 nodes; agent settings overridden: cp-2", fleetview.VerdictWell},
	} {
		s.publish("cp-1", test.awaited, newSettings(commit, state.SettingsApplied))
		s.publish("cp-2", test.awaited, newSettings(commit, test.state, "metrics.listen"))
		result := s.wantResult(test.awaited, test.outcome, test.text)

		posted := commitstatus.NewStatus(result.Verdict)
		if got := string(posted.State) + " " + posted.Description; !strings.HasPrefix(got, test.posted) {
			t.Errorf("%s: the commit status is %q, want %q", test.state, got, test.posted)
		}
		_, f := s.inspect(test.awaited)
		report := newStatus(t.Context(), f)
		isDone := test.outcome == lifecycle.Confirmed
		if report.Done != isDone || report.Groups[0].Done != isDone || report.Running != result.Running || report.Verdict.State != test.verdict {
			t.Errorf("%s: got the report %+v, want %s and the result %s", test.state, report, test.verdict, test.outcome)
		}
	}
}

func TestWait_BlamesTheCommitOfTheSettings(t *testing.T) {
	const failure = "do not work on node cp-2: the cause"
	t.Run("the command ends at once and needs no clone", func(t *testing.T) {
		s := newSettingsSite(t)
		bad := s.commitSettings("cp-*", 9435)
		later := s.commitReadme()
		t.Chdir(t.TempDir())
		s.publish("cp-2", bad, newSettings(bad, state.SettingsFailed))
		s.want(cli.ExitRefused, failure, bad)
		s.want(cli.ExitRefused, failure, bad, "--skip=cp-2")
		s.publish("cp-1", later, nil)
		s.publish("cp-2", later, newSettings(bad, state.SettingsFailed))
		s.want(cli.ExitOK, "not caused by this commit", later)
	})
	t.Run("a fix does not make the commit look successful", func(t *testing.T) {
		s := newSettingsSite(t)
		bad := s.commitSettings("cp-*", 9435)
		s.publish("cp-2", bad, newSettings(bad, state.SettingsFailed))
		revert := s.repo.Commit("perch.yaml", s.fleetFile)
		s.publish("cp-1", revert, nil)
		s.publish("cp-2", revert, nil)
		s.wantResult(bad, lifecycle.Refused, failure)
		s.wantResult(revert, lifecycle.Confirmed, "2 of 2")

		again := s.commitSettings("cp-*", 9435)
		s.publish("cp-1", again, newSettings(again, state.SettingsFailed))
		s.wantResult(again, lifecycle.Refused, "do not work on node cp-1")
	})
	t.Run("settings that have worked in the end are no failure", func(t *testing.T) {
		s := newSettingsSite(t)
		commit := s.commitSettings("cp-*", 9435)
		s.publish("cp-2", commit, newSettings(commit, state.SettingsFailed))
		s.publish("cp-2", commit, newSettings(commit, state.SettingsApplied))
		next := s.commitSettings("cp-*", 9436)
		s.publish("cp-1", next, newSettings(next, state.SettingsApplied))
		s.publish("cp-2", next, newSettings(next, state.SettingsApplied))
		s.wantResult(commit, lifecycle.Confirmed, "2 of 2")
	})
	t.Run("a node that skips the commit fails it, and a later one only if no other node has", func(t *testing.T) {
		s := newSettingsSite(t)
		bad := s.commitSettings("cp-*", 9435)
		later := s.commitReadme()
		s.publish("cp-1", later, newSettings(bad, state.SettingsApplied))
		s.publish("cp-2", later, newSettings(later, state.SettingsFailed))
		s.wantResult(bad, lifecycle.Refused, failure)
		s.wantResult(later, lifecycle.Refused, failure)
		s.publish("cp-1", later, newSettings(bad, state.SettingsFailed))
		s.wantResult(later, lifecycle.Confirmed, "not caused by this commit")
	})
	t.Run("the settings of a later commit fail no earlier one", func(t *testing.T) {
		s := newSettingsSite(t)
		unseen := s.commitSettings("cp-*", 9435)
		unrelated := s.commitReadme()
		bad := s.commitSettings("cp-*", 9436)
		s.publish("cp-1", bad, newSettings(bad, state.SettingsApplied))
		s.publish("cp-2", bad, newSettings(bad, state.SettingsFailed))
		s.wantResult(unrelated, lifecycle.Confirmed, "not caused by this commit")
		s.wantResult(unseen, lifecycle.Held, "cp-2: the agent settings of commit "+bad[:12]+" do not work")
	})
}

func TestWait_ExcusesNoNodeFromItsSettings(t *testing.T) {
	t.Run("a node outside the groups whose manifests are the same", func(t *testing.T) {
		s := newSettingsSite(t)
		s.leaveGroup()
		forOthers := s.commitSettings("cp-1", 9435)
		s.publish("cp-1", forOthers, newSettings(forOthers, state.SettingsApplied))
		s.wantResult(forOthers, lifecycle.Confirmed, "2 of 2")
		forAll := s.commitSettings("cp-*", 9435)
		s.publish("cp-1", forAll, newSettings(forOthers, state.SettingsApplied))
		s.wantResult(forAll, lifecycle.Held, "which has other agent settings")
	})
	t.Run("an unenrolled node that has only seen the commit", func(t *testing.T) {
		s := newSettingsSite(t)
		s.repo.Commit("ca.pem", "first")
		first := s.repo.Commit("perch.yaml", s.fleetFile+"agents: [{nodeNames: ['*'], notifications: [{url: 'https://a.example', caFile: ca.pem}]}]\n")
		mark := func(commit string, settings state.SettingsState) {
			s.publish("cp-1", commit, nil)
			const format = `{"commit": %q, "confirmed": %q, "settings": {"commit": %[2]q, "state": %q}}`
			s.markUnenrolled("cp-2", fmt.Sprintf(format, commit, first, settings))
		}
		mark(first, state.SettingsFailed)
		s.wantResult(first, lifecycle.Refused, "do not work on node cp-2")
		unrelated := s.commitReadme()
		mark(unrelated, state.SettingsPending)
		s.wantResult(unrelated, lifecycle.Held, "are pending")
		mark(unrelated, state.SettingsApplied)
		s.wantResult(unrelated, lifecycle.Confirmed, "2 of 2")
		onlyFile := s.repo.Commit("ca.pem", "second")
		mark(onlyFile, state.SettingsApplied)
		s.wantResult(onlyFile, lifecycle.Held, "cp-2: is not enrolled, and is not known to have the commit's agent settings")
	})
	t.Run("an agent that an older release has replaced", func(t *testing.T) {
		s := newSettingsSite(t)
		commit := s.commitSettings("cp-*", 9435)
		s.publish("cp-1", commit, nil)
		s.publish("cp-2", commit, newSettings(commit, state.SettingsApplied))
		s.patch("cp-2", `{"metadata": {"annotations": {"perch/agent-version": "v0.11.0"}}}`)
		s.wantResult(commit, lifecycle.Held, "perch v0.11.0 does not support them")

		revert := s.repo.Commit("perch.yaml", s.fleetFile)
		s.publish("cp-1", revert, nil)
		s.patch("cp-2", fmt.Sprintf(`{"metadata": {"labels": {"perch/commit": %q}}}`, revert))
		s.wantResult(revert, lifecycle.Confirmed, "2 of 2")
	})
}
