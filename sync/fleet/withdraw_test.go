package fleet

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

func TestCluster_RemovesItsMarksWithoutSlots(t *testing.T) {
	for name, test := range map[string]struct {
		outcome             lifecycle.Outcome
		isEtcdHost          bool
		labels, annotations string
	}{
		"only the status stays":         {lifecycle.Confirmed, false, "", "commit digest outcome since"},
		"a failed commit stays blocked": {lifecycle.Refused, false, "condemned", "commit condemned digest outcome since"},
		"an etcd host keeps its role":   {lifecycle.Confirmed, true, "etcd-host", "commit digest outcome since"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a")
			position := in(cp, c1)
			position.Blocked = &rule.Block{Commit: c1, Time: time.Now()}
			node := position.node(true)
			node.ControlPlane = &status.ControlPlane{IsEtcdHost: true}
			c.agent("a", t.TempDir()).SyncStatus(t.Context(), node)
			c.patch(nodesPath+"/a", `{"metadata": {"labels": {"perch/unenrolled": "true"}, "annotations": {"perch/unenrolled": "{}", "perch/stopped": "x", "perch/progress": "{}"}}}`)

			restarted := c.agent("a", "")
			restarted.config.MayBeEtcdHost = test.isEtcdHost
			restarted.timeouts.shutdown = time.Minute
			restarted.Report(standing(test.outcome))
			ctx, cancel := context.WithCancel(t.Context())
			cancel() // Serve sends what is pending before it returns.
			restarted.Serve(ctx)

			for field, want := range map[string]string{"labels": test.labels, "annotations": test.annotations} {
				keys := slices.Sorted(maps.Keys(texts(c.objects[nodesPath+"/a"], field)))
				if got := strings.ReplaceAll(strings.Join(keys, " "), "perch/", ""); got != want {
					t.Errorf("the %s are %q, want %q", field, got, want)
				}
			}
		})
	}
}

func TestIsActiveReporter_ReplacesAStoppedAgent(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d")
	node := in(cp, c1).ran().node(true)
	node.WatchingSince = time.Now().Add(-time.Hour)
	var reporters []agent
	for _, name := range []string{"a", "b", "c", "d"} {
		reporter := c.agent(name, t.TempDir())
		reporter.config.ReporterID = "id"
		reporter.SyncStatus(t.Context(), node)
		reporters = append(reporters, reporter)
	}
	for _, isStopped := range []bool{false, true} {
		if isActive, err := IsActiveReporter(t.Context(), reporters[3].config); err != nil || isActive != isStopped {
			t.Errorf("IsActiveReporter() = %t, %v; want %t", isActive, err, isStopped)
		}
		if err := reporters[0].ReportShutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
