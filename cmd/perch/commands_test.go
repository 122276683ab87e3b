package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

// driftedSite returns a site whose agent leaves a manual edit in place because of drift: report.
func driftedSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t, false)
	s.start("", "report")
	s.write("manifests/etcd.yaml", strings.Replace(s.read("manifests/etcd.yaml"), "hostNetwork: true", "hostNetwork: false", 1))
	return s
}

func TestSync_RepairsDriftOnlyWithTheFlag(t *testing.T) {
	for flag, wantRepair := range map[string]bool{"--repair-drift": true, "--repair-drift=false": false} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			s := driftedSite(t)
			s.run("sync", flag)
			s.sync()
			if repaired := strings.Contains(s.read("manifests/etcd.yaml"), "hostNetwork: true"); repaired != wantRepair {
				t.Errorf("repaired: got %t, want %t", repaired, wantRepair)
			}
		})
	}
}

func TestHistory_ShowsDisplayNamesOnlyInText(t *testing.T) {
	s := driftedSite(t)
	s.run("sync", "--repair-drift")
	s.sync()
	for format, names := range map[string]struct{ want, unwanted string }{
		"text": {"Repaired", "Healed"},
		"json": {`"outcome": "Healed"`, "Repaired"},
		"yaml": {"outcome: Healed", "Repaired"},
	} {
		t.Run(format, func(t *testing.T) {
			if out := s.run("history", "-o", format); !strings.Contains(out, names.want) || strings.Contains(out, names.unwanted) {
				t.Errorf("want %s and no %s in:\n%s", names.want, names.unwanted, out)
			}
		})
	}
}

func TestHelp_GroupsEveryCommand(t *testing.T) {
	for _, cmd := range newRootCommand().Commands() {
		isExempt := cmd.Name() == "version" || !cmd.IsAvailableCommand()
		if cmd.GroupID == "" && !isExempt {
			t.Errorf("command %s is in no group", cmd.Name())
		}
	}
}

func TestLogFormat_RejectsUnknownFormats(t *testing.T) {
	var stdout, stderr bytes.Buffer
	code := Main([]string{"version", "--log-format", "xml"}, &stdout, &stderr)
	if code != cli.ExitUsage || !strings.Contains(stderr.String(), "must be text or json") {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
}
