package nodecmd

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestWhatHistoryPrints(t *testing.T) {
	record := func(o state.Origin, hours int, outcome lifecycle.Outcome, change func(*state.Record)) state.Record {
		r := state.Record{Origin: o, Kind: state.KindUpdate, From: golden.OldRevision.Digest, Started: golden.TimeAgo(time.Duration(hours) * time.Hour), Ended: golden.TimeAgo(time.Duration(hours)*time.Hour - 95*time.Second), Outcome: outcome}
		change(&r)
		return r
	}
	as := func(change func(*state.Record)) func(*state.Record) { return change }
	long := golden.NewOrigin("c", "Give the API server an audit policy that names each of the groups of resources which the auditors have asked for since last year")
	h := state.History{Node: "cp-1", Revisions: []state.HistoryEntry{
		{Record: record(golden.OldRevision, 1, "Confirmed", as(func(r *state.Record) {
			r.From, r.Downtime = golden.NewRevision.Digest, &state.Downtime{Total: 21.4, Longest: 19.2}
			r.Kind = state.KindRollback
			r.Trigger = state.Trigger{Kind: state.TriggerRollback, Operator: "ada", OperatorReason: "API server slow since the push", Restarts: 1}
		})), Running: true, Stored: true},
		{Record: record(golden.NewRevision, 3, "RolledBack", as(func(r *state.Record) {
			r.Reason, r.Blamed, r.Downtime = golden.EtcdUnhealthy, true, &state.Downtime{Total: 130, Longest: 95.5, Partial: true}
		})), Running: false, Stored: true},
		{Record: record(long, 50, "Replaced", as(func(r *state.Record) { r.Reason = "kube-system/etcd: not healthy within 5m0s" })), Running: false, Stored: false},
		{Record: record(golden.OldRevision, 80, lifecycle.Healed, as(func(r *state.Record) { r.Kind = state.KindDriftRepair })), Running: false, Stored: true},
		{Record: record(state.Origin{Digest: long.Digest, Subject: "found on this node"}, 90, lifecycle.Adopted, as(func(r *state.Record) { r.Ended = r.Started })), Running: false, Stored: false},
	}, Stored: []state.HistoryEntry{{Record: state.Record{Origin: golden.NewOrigin("e", "never run")}, Running: false, Stored: true}}}
	golden.AssertOutput(t, "history", h, newHistoryPrinter(h))
	for _, width := range []int{80, 160} {
		var screen bytes.Buffer
		if err := printHistory(h, width, &screen); err != nil {
			t.Fatal(err)
		}
		golden.AssertFile(t, fmt.Sprintf("history-%d.txt.golden", width), screen.Bytes())
	}
	none := state.History{Node: "cp-1", Revisions: []state.HistoryEntry{}, Stored: []state.HistoryEntry{}}
	golden.AssertOutput(t, "history-none", none, newHistoryPrinter(none))
}

func TestWhatIsAnsweredToAnOperator(t *testing.T) {
	held := state.Holds{Node: &state.Hold{Reason: "disk swap", Since: golden.TimeAgo(0)}}
	target := golden.OldRevision
	for name, a := range map[string]OperationResult{
		"hold":          {api.Response{CommandResult: control.CommandResult{Message: "held: nothing is begun on this node until you run `perch release`", Holds: held}}, true},
		"hold-no-agent": {api.Response{CommandResult: control.CommandResult{Message: "held: nothing is begun on this node until you run `perch release`", Holds: held}}, false},
		"rollback": {api.Response{CommandResult: control.CommandResult{Message: "the node goes to revision aaaaaaaaaaaa", Holds: state.Holds{Node: &state.Hold{Revision: target.Digest, Since: golden.TimeAgo(0)}},
			Target: &target}, Result: &api.Result{Outcome: "Confirmed", Commit: target.Commit, Digest: target.Digest}}, true},
		"rollback-not-well": {api.Response{CommandResult: control.CommandResult{Message: "the node goes to revision aaaaaaaaaaaa", Target: &target},
			Result: &api.Result{Outcome: "RolledBack", Commit: golden.NewRevision.Commit, Digest: golden.NewRevision.Digest, Error: golden.EtcdUnhealthy}}, true},
		"retry": {api.Response{CommandResult: control.CommandResult{Message: "revision bbbbbbbbbbbb may be tried again", Retried: []string{golden.NewRevision.Digest}},
			Result: &api.Result{Outcome: "Confirmed", Commit: golden.NewRevision.Commit, Digest: golden.NewRevision.Digest}}, true},
	} {
		t.Run(name, func(t *testing.T) { golden.AssertOutput(t, "answer-"+name, a, a.printText) })
	}
}

func TestWhatASyncPrints(t *testing.T) {
	for name, r := range map[string]SyncResult{
		"confirmed":   {Outcome: "Confirmed", Commit: golden.NewRevision.Commit, Digest: golden.NewRevision.Digest, Health: status.Healthy},
		"not-checked": {Outcome: "Confirmed", Commit: golden.NewRevision.Commit, Digest: golden.NewRevision.Digest, Health: status.NotChecked},
		"first":       {Outcome: "Failed", Error: "fetch https://git.example.com/fleet.git main: connection refused"},
		"held":        {Outcome: "Held", Commit: golden.OldRevision.Commit, Digest: golden.OldRevision.Digest, Error: "revision bbbbbbbbbbbb waits: this node is held"},
	} {
		golden.AssertOutput(t, "sync-"+name, r, r.printText)
	}
	golden.AssertOutput(t, "sync-accepted", SyncAccepted{true}, SyncAccepted{true}.printText)
}

// planned is a plan of two changes. A test changes the part that it is about.
func planned(change func(*Preview)) Preview {
	p := Preview{Node: "cp-1", Commit: golden.NewRevision.Commit, Subject: golden.NewRevision.Subject, Digest: golden.NewRevision.Digest, Changes: []explain.Change{
		{Pod: "kube-system/etcd", File: "etcd.yaml", Action: manifestdir.Replace, Restart: true, Reason: "changed: spec.containers[etcd].image", Diff: "--- a/etcd.yaml\n+++ b/etcd.yaml\n@@ -5 +5 @@\n-    image: etcd:3.6.6\n+    image: etcd:3.6.7\n"},
		{Pod: "kube-system/app", File: "app.yaml", Action: manifestdir.Remove, Reason: "no longer in the repository for this node", Diff: "--- a/app.yaml\n+++ b/app.yaml\n@@ -1 +0,0 @@\n-kind: Pod\n"},
	}}
	change(&p)
	return p
}

// notBegun is a plan that a sync would not begin, as newPreview makes it.
func notBegun(outcome lifecycle.Outcome, why string, reason func(*Preview) *string) Preview {
	return planned(func(p *Preview) {
		p.Outcome, p.Error = outcome, why
		if reason != nil {
			*reason(p) = why
		}
	})
}

var (
	waiting  = func(p *Preview) *string { return &p.WaitReason }
	refusing = func(p *Preview) *string { return &p.RefusalReason }
	held     = "revision bbbbbbbbbbbb waits: this node is held since 2026-03-01T00:00:00Z: disk of cp-1 is being replaced; `perch release` lets it go on"
)

var plans = map[string]Preview{
	"changes": planned(func(p *Preview) {
		p.Downtimes = []explain.Downtime{{Pod: "kube-system/etcd", Server: "etcd", Seconds: 41}, {Pod: "kube-system/kube-apiserver", Server: "kube-apiserver", Seconds: 30,
			SuggestedFlag: "--shutdown-watch-termination-grace-period=2s", ReducedSeconds: 2}}
	}),
	"nothing": planned(func(p *Preview) {
		p.Outcome, p.Changes, p.UpgradeAdvice = lifecycle.Unchanged, []explain.Change{}, "kube-system/etcd 3.6.8 is too old to go to 3.7"
	}),
	"starts": planned(func(p *Preview) {
		p.Changes = []explain.Change{
			{Pod: "kube-system/kube-controller-manager", File: "kube-controller-manager.yaml", Action: manifestdir.Replace, Wave: 20, Restart: true, Diff: "--- a/kube-controller-manager.yaml\n",
				Reason: "changed: spec.containers[kube-controller-manager].command, spec.containers[kube-controller-manager].resources.requests.cpu, spec.volumes"},
			{Pod: "kube-system/proxy", File: "proxy.yaml", Action: manifestdir.Remove, Reason: "temporarily removed so that another Pod can take over its port or directory", Diff: "--- a/proxy.yaml\n"},
			{Pod: "kube-system/balancer", File: "balancer.yaml", Action: manifestdir.Add, Wave: 30, Reason: "new on this node", Diff: "--- a/balancer.yaml\n"},
			{Pod: "kube-system/proxy", File: "proxy.yaml", Action: manifestdir.Add, Wave: 30, Reason: "restored after its temporary removal", Diff: "--- a/proxy.yaml\n"},
		}
	}),
	"held":   notBegun(lifecycle.Held, held, waiting),
	"window": notBegun(lifecycle.Held, "revision bbbbbbbbbbbb of commit b0b0b0b0b0b0 waits for a maintenance window, which opens at 2026-03-07 02:00 CET", waiting),
	"blocked": notBegun(lifecycle.Refused, "revision bbbbbbbbbbbb is blocked on this node since 2026-03-01 02:40:00Z, and is tried again only when its content changes, or after `perch retry`. What was wrong: "+golden.EtcdUnhealthy,
		func(p *Preview) *string { return &p.BlockReason }),
	"refused": notBegun(lifecycle.Refused, guard.NewError([]guard.Objection{{Rule: guard.EtcdVersion, Of: "kube-system/etcd 3.7.3 -> 3.6.16",
		Reason: "an older etcd does not start on data that a newer one has written; first enable the downgrade on the cluster (etcdctl downgrade enable 3.6), then override this"}}).Error(), refusing),
	"held-and-refused": planned(func(p *Preview) {
		p.Outcome, p.Error, p.WaitReason, p.RefusalReason = lifecycle.Held, held, held, "this change is refused, nothing was changed: …"
	}),
	"degraded": notBegun(lifecycle.Degraded, "revision bbbbbbbbbbbb was tried and the node is still unhealthy; push a fix. What is wrong: "+golden.EtcdUnhealthy, nil),
	"by-hand":  planned(func(p *Preview) { p.Outcome = lifecycle.Unchanged }),
}

func TestWhatPlanPrints(t *testing.T) {
	for name, p := range plans {
		t.Run(name, func(t *testing.T) { golden.AssertOutput(t, "plan-"+name, p, terminal.WithWidth(p.printText)) })
	}
	golden.AssertScreens(t, "plan", plans, Preview.printText)
}

// If a sync would begin nothing, the exit code is that of the sync. Otherwise it says whether there are changes.
func TestThePlansExitCode(t *testing.T) {
	for name, want := range map[string]int{"changes": cli.ExitChanges, "nothing": cli.ExitOK, "starts": cli.ExitChanges, "held": cli.ExitRefused, "window": cli.ExitRefused, "blocked": cli.ExitRefused,
		"refused": cli.ExitRefused, "held-and-refused": cli.ExitRefused, "degraded": cli.ExitDegraded, "by-hand": cli.ExitChanges} {
		got := cli.ExitOK
		var coded *cli.ExitError
		if errors.As(plans[name].toExitError(), &coded) {
			got = coded.Code
		}
		if got != want {
			t.Errorf("%s: %d, want %d", name, got, want)
		}
	}
}

// The agent has asked the fleet, etcd and registries about a revision; plan has not.
func TestAPlanIncludesWhatTheAgentWaitsFor(t *testing.T) {
	told := func(change func(*status.Node)) status.Node {
		return standing(func(s *status.Node) {
			s.LastSync = polled("Held", golden.NewRevision, "waits for a rollout slot")
			s.LastSync.Wait = &state.Wait{Check: lifecycle.CheckSlot, Reason: s.LastSync.Error}
			change(s)
		})
	}
	elsewhere := func(s *status.Node) {
		s.LastSync = polled("Refused", golden.NewRevision, "was rolled back on node cp-2")
		s.LastSync.Refusal = &state.Refusal{Reason: state.ReasonBlockedElsewhere, Commit: golden.NewRevision.Commit}
	}
	for _, c := range []struct {
		name    string
		plan    Preview
		now     status.Node
		outcome lifecycle.Outcome
		why     string
	}{
		{"its fleet lets it wait", plans["changes"], told(func(*status.Node) {}), lifecycle.Held, "waits for a rollout slot"},
		{"another node has rolled it back", plans["changes"], told(elsewhere), lifecycle.Refused, "was rolled back on node cp-2"},
		{"the hold comes first", plans["held"], told(elsewhere), lifecycle.Held, held},
		{"the window that it waited for is open by now", plans["changes"], told(func(s *status.Node) { s.LastSync.Wait.Check = lifecycle.CheckWindow }), "", ""},
		{"the agent has not seen this commit yet", plans["changes"], told(func(s *status.Node) { s.LastSync = polled("Held", golden.OldRevision, "waits for a rollout slot") }), "", ""},
		{"a change is in progress", plans["changes"], told(func(s *status.Node) { s.InProgress = transaction(func(*state.Transaction) {}) }), "", ""},
	} {
		p := c.plan
		p.addAgentState(c.now)
		if p.Outcome != c.outcome || p.Error != c.why {
			t.Errorf("%s: %q %q, want %q %q", c.name, p.Outcome, p.Error, c.outcome, c.why)
		}
	}
}
