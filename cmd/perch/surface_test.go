package main

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/configcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/nodecmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/repocmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/inventory"

	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// The files of test/conformance/surface hold what commit 477bb69 has shown to the world, by names and types: each line has to be true of every later release. Who adds
// something changes none of them. They were written by this test, laid beside the program of that commit:
//
//	git worktree add ../released 477bb69
//	cp cmd/perch/surface*_test.go ../released/cmd/perch && mkdir ../released/test/conformance/surface
//	cd ../released && go test ./cmd/perch -run TestReleasedInterfacesStay -record && cp test/conformance/surface/* ../perch/test/conformance/surface
//
// What was added since is recorded in the same way once a release has it.
var record = flag.Bool("record", false, "write test/conformance/surface anew, as this program has it")

// Where the types that are named here go another way, the new one takes the old one's place in these tables.
var (
	// printed is what commands print as JSON, and what the agent's socket and receivers of notifications are sent.
	printed = map[string]any{
		"perch status": status.Node{}, "perch history": state.History{}, "perch plan": nodecmd.Preview{}, "perch once": nodecmd.SyncResult{}, "perch sync": nodecmd.SyncAccepted{},
		"perch sync --wait": nodecmd.SyncResult{}, "perch hold, release, retry and rollback": nodecmd.OperationResult{},
		"perch init": repocmd.InitResult{}, "perch render": repocmd.RenderResult{}, "perch validate": repocmd.Validation{}, "perch validate --nodes": repocmd.FleetValidation{}, "perch diff": repocmd.Comparison{},
		"perch fleet status": fleetcmd.Status{}, "perch fleet pause, resume and unlock, and retry --fleet": fleetcmd.Result{},
		"perch config check": configcmd.CheckResult{}, "perch version": cli.VersionInfo{},
		"POST": api.Response{}, "notification": notices.Payload{},
	}
	// taken is what perch reads: files that people write, orders, what an older perch has stored, and what one has written into the cluster.
	taken = map[string]any{
		"agent configuration": config.AgentConfiguration{}, "fleet file": nodeselect.Fleet{}, "inventory": inventory.File{}, "POST": api.Request{},
		"state.json": state.State{}, "holds.json": state.Holds{}, "last-sync.json": state.LastSync{}, "progress.json": state.Progress{},
		"perch/paused": rule.OperatorAction{}, "perch/unlocked": rule.OperatorAction{}, "perch/retry": rule.Retry{}, "perch/condemned": rule.Block{}, "perch/condemned of a slot": rule.NodeBlock{},
		"perch/place": fleet.Place{}, "perch/history": []fleet.Change{},
	}
)

func TestReleasedInterfacesStay(t *testing.T) {
	root := newRootCommand()
	root.InitDefaultCompletionCmd()
	for file, lines := range map[string][]string{
		"commands.txt": commands(root),
		"outcomes.txt": outcomes(),
		"printed.txt":  shapes(printed, true),
		"taken.txt":    shapes(taken, false),
		"routes.txt":   matches(newAPIHelpTopic().Long, `(?m)^  ((?:GET|POST) +/\S+)`),
		"metrics.txt":  shownMetrics(t),
		"alerts.txt":   matches(textOf(t, "examples/monitoring/perch-alerts.yaml"), `- alert: (\w+)`),
		"cluster.txt":  matches(textOf(t, "sync", "render"), `(Label|Annotation|ControlLease)\w*\s*= "((?:perch/|fleet)[^"]*)"`),
		"packages.txt": matches(textOf(t, "packaging/nfpm.yaml"), `(?m)^(name: \S+)|(dst: [^,}]+)`),
	} {
		t.Run(file, func(t *testing.T) { stays(t, "../../test/conformance/surface/"+file, lines) })
	}
}

// optional marks a field that is left out when it is empty. One that always was there may not be.
const optional = ", optional"

// stays compares a recording with what there is now.
func stays(t *testing.T, path string, now []string) {
	slices.Sort(now)
	now = slices.Compact(now)
	if *record {
		if err := os.WriteFile(path, []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil { //nolint:gosec // for all to read
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		if slices.Contains(now, line) || slices.Contains(now, strings.TrimSuffix(line, optional)) {
			continue
		}
		name := line[:strings.LastIndex(strings.TrimSuffix(line, optional), " ")+1]
		is := slices.DeleteFunc(slices.Clone(now), func(other string) bool { return name == "" || !strings.HasPrefix(other, name) })
		t.Errorf("released is %q, which is not so any more; there is %q", line, is)
	}
}
