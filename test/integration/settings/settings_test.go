package settings

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestSettings_ArriveAndLeaveWithACommit(t *testing.T) {
	n := startNode(t, identities)
	before := n.readStatus()
	address := n.findFreeAddress()
	// A person is editing the file, so the agent must not read it.
	valid := n.readFile(n.config)
	n.check(os.WriteFile(n.config, []byte(valid+"metrics: {textfile: "+n.dir+"/perch.prom}\n"), 0o600))

	commit := n.push(metricsOn(address) + ", " + n.notifications())
	if got := n.awaitSettings(state.SettingsApplied, ""); got.Commit != commit {
		t.Errorf("commit = %s, want %s", got.Commit, commit)
	}
	n.awaitMetrics(address, true)
	if after := n.readStatus(); after.Confirmed.Digest != before.Confirmed.Digest {
		t.Errorf("the digest has changed from %s to %s", before.Confirmed.Digest, after.Confirmed.Digest)
	}
	n.wantNotification("a:2", "first-s3cr3t-token")
	n.perch("config", "check").Want(0, "metrics.listen comes from the fleet file", "notifications comes from the fleet file")

	t.Log("A new credential replaces the previous one, and the address has another spelling.")
	n.setToken("second-token")
	n.push(metricsOn(strings.Replace(address, ":", ":0", 1)) + ", " + n.notifications())
	n.awaitSettings(state.SettingsApplied, "")
	n.wantNotification("a:3", "second-s3cr3t-token")
	if files := n.listSecretFiles("s3cr3t"); len(files) != 1 || filepath.Dir(files[0]) != "state/settings" {
		t.Errorf("files with a credential = %q, want one in state/settings", files)
	}

	t.Log("Removing them from Git removes them from the node.")
	n.repo.Write("perch.yaml", fleetHeader)
	n.repo.CommitAll("Remove the settings")
	n.sync()
	n.awaitMetrics(address, false)
	if got, files := n.readStatus().Settings, n.listSecretFiles("s3cr3t"); got != nil || len(files) > 0 {
		t.Errorf("settings = %+v, files with a credential = %q, want none", got, files)
	}
	if starts := strings.Count(n.readFile(n.config+".log"), "agent started"); starts != 1 {
		t.Errorf("the agent has started %d times, want once", starts)
	}
	if _, err := os.Stat(n.dir + "/perch.prom"); err == nil {
		t.Error("the agent has read its file again")
	}
}

func TestSettings_FollowARevert(t *testing.T) {
	n := startNode(t)
	first, second := n.findFreeAddress(), n.findFreeAddress()
	n.push(metricsOn(first))
	n.push(metricsOn(second))
	n.awaitMetrics(second, true)
	n.awaitMetrics(first, false)
	revert := n.repo.Revert()
	n.sync()
	n.awaitMetrics(first, true)
	n.awaitMetrics(second, false)
	if got := n.awaitSettings(state.SettingsApplied, ""); got.Commit != revert {
		t.Errorf("commit = %s, want %s", got.Commit, revert)
	}
}

func TestSettings_SurviveARestartWithoutGit(t *testing.T) {
	n := startNode(t, identities)
	address := n.findFreeAddress()
	n.push(metricsOn(address) + ", " + n.notifications())
	n.awaitSettings(state.SettingsApplied, "")

	n.check(os.Rename(n.repo.Dir, n.repo.Dir+".away"))
	n.check(os.Remove(n.dir + "/key.txt"))
	n.restart()
	n.awaitMetrics(address, true)
	n.awaitSettings(state.SettingsApplied, "")
	n.check(os.Rename(n.repo.Dir+".away", n.repo.Dir))
	n.wantNotification("a:2", "first-s3cr3t-token")
}

func TestSettings_RetryAPortThatIsInUseAfterARestart(t *testing.T) {
	n := startNode(t)
	address := n.findFreeAddress()
	n.push(metricsOn(address))
	n.awaitSettings(state.SettingsApplied, "")

	n.agent.Stop(syscall.SIGTERM)
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	n.check(err)
	n.start()
	n.awaitSettings(state.SettingsFailed, "address already in use")
	n.check(other.Close())
	n.sync()
	n.awaitSettings(state.SettingsApplied, "")
	n.awaitMetrics(address, true)
}

func TestSettings_ThatNeedTheServiceAreNotAppliedByOnce(t *testing.T) {
	const recipients = "backup: {recipients: [age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj]}"
	for name, test := range map[string]struct {
		settings func(n *node) string
		want     state.SettingsState
	}{
		"metrics": {func(n *node) string { return metricsOn(n.findFreeAddress()) }, state.SettingsFailing},
		"notifications": {func(n *node) string {
			return strings.Replace(n.notifications(), "[Confirmed]", "[Confirmed, Warning]", 1)
		}, state.SettingsFailing},
		"backups": {func(*node) string { return recipients }, state.SettingsApplied},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, identities)
			n.agent.Stop(syscall.SIGTERM)
			n.commitSettings(test.settings(n))
			n.perch("once").Want(0)
			got := n.readStatus().Settings
			if got == nil || got.State != test.want || strings.Contains(got.Reason, "perch once") != (test.want == state.SettingsFailing) {
				t.Fatalf("settings = %+v, want %s", got, test.want)
			}

			n.start()
			n.awaitSettings(state.SettingsApplied, "")
			if name != "notifications" {
				return
			}
			n.wantNotification("a:2", "first-s3cr3t-token")
			n.mutex.Lock()
			defer n.mutex.Unlock()
			if slices.ContainsFunc(n.received, func(text string) bool { return strings.Contains(text, "do not work") }) {
				t.Errorf("the service has sent the warning that its start has ended: %q", n.received)
			}
		})
	}
}

func TestSettings_AreStoredAgainAfterDamage(t *testing.T) {
	for name, damage := range map[string]func(n *node) error{
		"a credential is missing": func(n *node) error { return os.Remove(filepath.Join(n.dir, n.listSecretFiles("s3cr3t")[0])) },
		"the settings are garbage": func(n *node) error {
			return os.WriteFile(n.dir+"/state/settings/applied.json", []byte("{"), 0o600)
		},
		"the record is missing": func(n *node) error { return os.Remove(n.dir + "/state/settings.json") },
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, identities)
			n.push(n.notifications())
			n.awaitSettings(state.SettingsApplied, "")
			n.agent.Stop(syscall.SIGTERM)
			n.check(damage(n))
			n.start()
			n.awaitSettings(state.SettingsApplied, "")
			n.wantNotification("a:2", "first-s3cr3t-token")
		})
	}
}

func TestSettings_Wait(t *testing.T) {
	t.Run("for a hold", func(t *testing.T) {
		n := startNode(t)
		address := n.findFreeAddress()
		n.perch("hold", "--reason", "repair").Want(0)
		n.push(metricsOn(address))
		n.awaitSettings(state.SettingsPending, "held")
		n.awaitMetrics(address, false)
		n.perch("release").Want(0)
		n.awaitSettings(state.SettingsApplied, "")
		n.awaitMetrics(address, true)
	})
	t.Run("for a pause across a restart", func(t *testing.T) {
		n := startNode(t)
		address := n.findFreeAddress()
		n.push(metricsOn(address), "rollout: {groups: [{name: all, nodeSelector: {}, pause: true}]}")
		n.awaitSettings(state.SettingsPending, "pause")
		n.restart()
		n.awaitSettings(state.SettingsPending, "pause")
		n.awaitMetrics(address, false)
		n.push(metricsOn(address), "rollout: {groups: [{name: all, nodeSelector: {}}]}")
		n.awaitMetrics(address, true)
	})
	t.Run("for their Pods but for no window", func(t *testing.T) {
		const closed = `windows: [{nodeSelector: {}, schedule: "0 0 29 2 *", duration: 1m}]`
		n := startNode(t)
		first, second := n.findFreeAddress(), n.findFreeAddress()
		commit := n.push(metricsOn(first), closed)
		n.awaitMetrics(first, true)
		n.setImage("a:2")
		n.push(metricsOn(second), closed)
		n.awaitMetrics(second, false)
		if got := n.awaitSettings(state.SettingsApplied, ""); got.Commit != commit {
			t.Errorf("commit = %s, want %s", got.Commit, commit)
		}
		n.push(metricsOn(second))
		n.awaitMetrics(second, true)
	})
}

func TestSettings_ThatDoNotWorkStopNoRollout(t *testing.T) {
	cases := map[string]struct {
		sections []string
		// prepare returns settings that do not work.
		prepare func(n *node) string
		reason  string
	}{
		"the node has no age key": {reason: "this node has no identity", prepare: (*node).notifications},
		"the file is encrypted for another key": {sections: []string{identities}, reason: "sops updatekeys",
			prepare: func(n *node) string {
				n.setToken("foreign-token")
				return n.notifications()
			}},
		"the decrypted file has no URL": {sections: []string{identities}, reason: "notifications[0].urlFile",
			prepare: func(*node) string { return "notifications: [{urlFile: secrets/token}]" }},
		"the port is in use": {reason: "address already in use",
			prepare: func(n *node) string {
				address, _ := n.reserveAddress()
				return metricsOn(address)
			}},
		"they set the source": {reason: "agents[0].source",
			prepare: func(*node) string { return "source: {url: /elsewhere}" }},
		"they name a file of the node": {reason: "cannot name a file of the node",
			prepare: func(n *node) string { return strings.Replace(n.notifications(), "secrets/token", n.dir+"/key.txt", 1) }},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, c.sections...)
			address := n.findFreeAddress()
			n.push(metricsOn(address))
			commit := n.push(c.prepare(n))
			n.awaitSettings(state.SettingsFailed, c.reason)

			n.changePod("a:2")
			current := n.readStatus()
			if got := current.Settings; got.State != state.SettingsFailed || got.Commit != commit {
				t.Errorf("settings = %+v, want the failure of commit %s", got, commit)
			}
			if !slices.ContainsFunc(current.LastSync.Warnings, func(w state.Warning) bool { return w.Kind == state.WarningSettings }) {
				t.Errorf("warnings = %+v, want one about the settings", current.LastSync.Warnings)
			}
			if output := n.perch("check").Output; !strings.Contains(output, "do not work") {
				t.Errorf("perch check does not report the settings:\n%s", output)
			}
			n.awaitMetrics(address, true)
			if files := n.listSecretFiles("s3cr3t"); len(files) > 0 {
				t.Errorf("files with a credential = %q, want none", files)
			}

			n.push(metricsOn(address))
			n.awaitSettings(state.SettingsApplied, "")
			n.agent.Await("the warning ends", func() bool { return len(n.readStatus().LastSync.Warnings) == 0 })
		})
	}
}

func TestSettings_YieldToTheFileOfTheNode(t *testing.T) {
	// The node has no key, and needs none for a setting that it overrides.
	n := startNode(t, "notifications: []")
	own, fromGit := n.findFreeAddress(), n.findFreeAddress()
	n.push(metricsOn(fromGit) + ", " + n.notifications())
	if got := n.awaitSettings(state.SettingsApplied, ""); !slices.Equal(got.Overridden, []string{"notifications"}) {
		t.Errorf("overridden = %q, want notifications", got.Overridden)
	}
	n.awaitMetrics(fromGit, true)
	const origin = "notifications comes from the node's file, which overrides the fleet file"
	n.perch("config", "check").Want(0, origin, "metrics.listen comes from the fleet file")
	if output := strings.Join(strings.Fields(n.perch("check").Output), " "); !strings.Contains(output, origin) {
		t.Errorf("perch check does not name the origin: %s", output)
	}

	n.configure("notifications: []", metricsOn(own))
	n.restart()
	n.awaitMetrics(own, true)
	n.awaitMetrics(fromGit, false)
	if got := n.awaitSettings(state.SettingsApplied, ""); len(got.Overridden) != 2 {
		t.Errorf("overridden = %q, want both settings", got.Overridden)
	}

	n.configure(identities)
	n.restart()
	n.awaitMetrics(fromGit, true)
	n.wantNotification("a:2", "first-s3cr3t-token")
}
