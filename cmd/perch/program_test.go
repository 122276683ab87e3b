package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// answering starts a real socket of an agent whose syncs all have this result.
func answering(t *testing.T, result api.Result) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "perch-sync-") // t.TempDir's path may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	var syncs api.SyncBroadcaster
	log := logrus.New()
	log.SetOutput(io.Discard)
	server, err := api.Listen(api.Options{Path: filepath.Join(dir, "s"), Syncs: &syncs, Log: log, RequestSync: func() { syncs.NotifyStarted(); syncs.NotifyFinished(result) }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- server.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
		os.RemoveAll(dir) //nolint:errcheck // the test is over
	})
	return filepath.Join(dir, "s")
}

func TestSyncWaitExitsWithTheOutcome(t *testing.T) {
	for outcome, want := range map[lifecycle.Outcome]int{lifecycle.Unchanged: 0, lifecycle.Confirmed: 0, lifecycle.Failed: 1, lifecycle.Interrupted: 1,
		lifecycle.RolledBack: 3, lifecycle.Refused: 4, lifecycle.Degraded: 5, "of a newer version": 1} {
		t.Run(string(outcome), func(t *testing.T) {
			result := api.Result{Outcome: outcome, Commit: "c0ffee", Digest: strings.Repeat("d", 64)}
			if want != 0 {
				result.Error = "etcd does not start"
			}
			socket := answering(t, result)
			var stdout, stderr bytes.Buffer
			if code := Main([]string{"sync", "--wait", "--socket", socket, "-o", "json"}, &stdout, &stderr); code != want {
				t.Errorf("exits with %d, want %d", code, want)
			}
			var printed api.Result
			if err := json.Unmarshal(stdout.Bytes(), &printed); err != nil || printed != result {
				t.Errorf("printed %s (%v)", &stdout, err)
			}
			if said := strings.Contains(stderr.String(), "etcd does not start"); said != (want != 0) {
				t.Errorf("said %q", &stderr)
			}
			if strings.Contains(stderr.String(), "waiting") {
				t.Error("nobody at a terminal is told to wait")
			}
		})
	}
}

func TestWhatSyncPrints(t *testing.T) {
	socket := answering(t, api.Result{Outcome: "Confirmed", Digest: "0123456789abcdef", Health: "Healthy"})
	for _, c := range []struct{ args, want string }{
		{"", "accepted: the agent is polling Git; run perch status to see the outcome\n"},
		{"-o json", "{\n  \"accepted\": true\n}\n"},
		{"-o yaml", "accepted: true\n"},
		{"--wait", "Confirmed: this node runs revision 0123456789ab and is healthy\n"},
		{"--wait -o yaml", "digest: 0123456789abcdef\nhealth: Healthy\noutcome: Confirmed\n"},
	} {
		t.Run(c.args, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			if code := Main(append([]string{"sync", "--socket", socket}, strings.Fields(c.args)...), &stdout, &stderr); code != 0 {
				t.Errorf("exits with %d: %s", code, &stderr)
			}
			if stdout.String() != c.want {
				t.Errorf("printed %q", &stdout)
			}
		})
	}
}

func TestSyncWaitWarnsOfAMirror(t *testing.T) {
	socket := answering(t, api.Result{Outcome: "Unchanged", Digest: "0123456789abcdef", Fallback: "fetch https://git.example.com main: 401 Unauthorized"})
	var stdout, stderr bytes.Buffer
	if code := Main([]string{"sync", "--wait", "--socket", socket}, &stdout, &stderr); code != 0 {
		t.Errorf("exits with %d: %s", code, &stderr)
	}
	if want := "Unchanged: this node runs revision 0123456789ab\nwarning: using a mirror, which may be out of date: fetch https://git.example.com main: 401 Unauthorized\n"; stdout.String() != want {
		t.Errorf("printed %q", &stdout)
	}
}

func TestADigestOfAnotherVersionDoesNotStopThePrinting(t *testing.T) {
	socket := answering(t, api.Result{Outcome: "Confirmed", Digest: "d"})
	var stdout, stderr bytes.Buffer
	if code := Main([]string{"sync", "--wait", "--socket", socket}, &stdout, &stderr); code != 0 || !strings.Contains(stdout.String(), "revision d") {
		t.Errorf("%d: %s%s", code, &stdout, &stderr)
	}
}

func TestWithoutAnAgentSyncFails(t *testing.T) {
	for _, args := range [][]string{{"sync"}, {"sync", "--wait"}} {
		var stdout, stderr bytes.Buffer
		code := Main(append(args, "--socket", "/nonexistent/perch.sock"), &stdout, &stderr)
		if code != cli.ExitFailed || stdout.Len() > 0 || !strings.Contains(stderr.String(), "no agent is listening at /nonexistent/perch.sock") {
			t.Errorf("%v: %d: %s%s", args, code, &stdout, &stderr)
		}
	}
}

// The compiler cannot check this, since neither package imports the other.
func TestEveryResultOfAWebhookHasItsCounter(t *testing.T) {
	results := append(slices.Clone(webhook.Results), webhook.RejectionReasons...)
	slices.Sort(results)
	if counted := slices.Sorted(slices.Values(metrics.WebhookResults)); !slices.Equal(results, counted) {
		t.Errorf("the webhook has %v, counted are %v", results, counted)
	}
}
