package fleetcmd

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/nodeselect"
)

const (
	// rolloutAllowance is the time that three nodes get for one commit, apart from the soaks of their groups. It is more than
	// twice the slowest rollout in docs/performance.md.
	rolloutAllowance = 15 * time.Minute
	// upgradeSteps counts a patch release and a minor version of etcd, the emulation, and the final step.
	upgradeSteps = 4
)

func TestWait_OutlastsTheChecklistsCanary(t *testing.T) {
	const page, heading = "docs/everyday-changes.md", "Try a change on one node first"
	recipe := manual.Blocks(t, page, heading, "yaml")[0]
	file, err := nodeselect.Parse([]byte("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeSelector: {}}]\n" + recipe))
	if err != nil {
		t.Fatal(err)
	}
	rollout := rolloutAllowance
	for _, group := range file.Rollout.Groups {
		rollout += group.Soak.Duration
	}
	script := manual.Read(t, "examples/monorepo/promote.sh")
	scriptTimeout := findDuration(t, script, `(?m)^timeout=\$\{TIMEOUT:-(\w+)\}$`)

	t.Run("the default timeout covers one commit", func(t *testing.T) {
		if rollout > defaultWaitTimeout {
			t.Errorf("a good commit may take %s, but perch fleet wait gives up after %s", rollout, defaultWaitTimeout)
		}
	})
	t.Run("the recipe names the limits of that timeout", func(t *testing.T) {
		text := manual.Section(t, page, heading)
		if got := findDuration(t, text, `gives up after (\d+ m)inutes`); got != defaultWaitTimeout {
			t.Errorf("the recipe names a timeout of %s, want %s", got, defaultWaitTimeout)
		}
		if got, want := findDuration(t, text, `a soak above (\d+ m)inutes`), defaultWaitTimeout-rolloutAllowance; got != want {
			t.Errorf("the recipe allows a soak of %s, want %s", got, want)
		}
	})
	t.Run("the promotion script covers an upgrade", func(t *testing.T) {
		if needed := upgradeSteps * rollout; needed > scriptTimeout {
			t.Errorf("a good upgrade may take %s, but the script gives up after %s", needed, scriptTimeout)
		}
		// Without --timeout, the wait for the soak gets a timeout that covers any SOAK.
		for _, wait := range regexp.MustCompile(`perch fleet wait .*`).FindAllString(script, -1) {
			if strings.Contains(wait, `--timeout "$timeout"`) == strings.Contains(wait, "--soak") {
				t.Errorf("want either the timeout or the soak in: %s", wait)
			}
		}
	})
	t.Run("the job on GitLab outlasts the script", func(t *testing.T) {
		soakTimeout := defaultWaitTimeout + findDuration(t, script, `(?m)^soak=\$\{SOAK:-(\w+)\}$`)
		needed := time.Duration(strings.Count(script, `--timeout "$timeout"`))*scriptTimeout + soakTimeout
		if got := findDuration(t, manual.Read(t, "examples/ci/gitlab-promote.yml"), `(?m)^  timeout: (\w+)`); got <= needed {
			t.Errorf("the job ends after %s, but the script may wait for %s", got, needed)
		}
	})
}

// findDuration returns the duration that the first group of a pattern matches.
func findDuration(t *testing.T, text, pattern string) time.Duration {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("nothing matches %s", pattern)
	}
	duration, err := time.ParseDuration(strings.ReplaceAll(match[1], " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return duration
}
