package fleet

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestWhatANodeSaysOfItself(t *testing.T) {
	place := &nodeselect.Place{Index: 2, Group: nodeselect.Group{Name: "cp"}}
	stored := state.State{Confirmed: new(originOf("c1", "d1")), Rejected: []state.Rejection{rejectionOf("c2", "d2")}, Records: []state.Record{
		{Origin: originOf("c1", "d1"), Outcome: "Confirmed", Started: noon, Ended: noon.Add(time.Minute), Downtime: &state.Downtime{Total: 3.5}},
		{Origin: originOf("c2", "d2"), Outcome: "RolledBack", Reason: "etcd does not start"}}}
	stored.Facts = factsOf(stored.Records...)
	wants := func(commit, digest string) *state.LastSync {
		return &state.LastSync{Time: noon, Desired: new(originOf(commit, digest))}
	}
	waits, refused := wants("c1", "d1"), wants("c2", "d2")
	waits.Wait, refused.Outcome = &state.Wait{Check: "etcd"}, "Refused"
	for name, c := range map[string]struct {
		state state.State
		last  *state.LastSync
		place *nodeselect.Place
		want  string // group, commit, blocked, wanted and waits
	}{
		"nothing is known":            {state.State{}, nil, nil, "- - - - -"},
		"it runs what it wants":       {state.State{Confirmed: new(originOf("c1", "d1"))}, wants("c1", "d1"), place, "cp c1 - c1 -"},
		"it waits":                    {state.State{}, waits, nil, "- - - c1 etcd"},
		"it waits for a fix":          {state.State{}, refused, nil, "- - - c2 fix"},
		"it tries the fix":            {state.State{InProgress: &state.Transaction{}}, refused, nil, "- - - c2 -"},
		"it has rolled a commit back": {stored, refused, nil, "- c1 c2 c2 fix"},
	} {
		t.Run(name, func(t *testing.T) {
			log := logrus.New()
			log.SetOutput(io.Discard)
			now := status.New(c.state, state.Holds{}, c.last)
			now.Place = c.place
			says := New(Config{Access: apiclient.Access{Log: log}}, t.TempDir()).buildMetadata(now, newestBlock(now))
			labels, annotations := says["labels"], says["annotations"]
			var got []string
			for _, text := range []string{labels[LabelGroup], labels[LabelCommit], labels[LabelBlocked], annotations[AnnotationDesired], annotations[AnnotationWaitingFor]} {
				if text == "" {
					text = "-"
				}
				got = append(got, text)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if changes := annotations[AnnotationHistory]; len(c.state.Records) > 0 && changes !=
				`[{"commit":"c1","outcome":"Confirmed","started":"2026-01-02T12:00:00Z","ended":"2026-01-02T12:01:00Z","away":3.5},`+
					`{"commit":"c2","outcome":"RolledBack","started":"0001-01-01T00:00:00Z","ended":"0001-01-01T00:00:00Z","reason":"etcd does not start"}]` {
				t.Errorf("its history is %s", changes)
			}
		})
	}
}

// A Node is sent, whole and at each of its changes, to all who watch Nodes.
func TestOnePatchHasAllThatANodeSays(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	a.Settle(t.Context(), in(cp, c1), true)
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	c.requests()
	a.Report(standing("Confirmed"), event("Confirmed"))
	a.Settle(t.Context(), in(cp, c1).ran(), true)
	want := []string{"PATCH " + nodesPath + "/a", "PUT " + leasesPath + "/cp-0"}
	if got := c.requests(); !slices.Equal(got, want) || c.says("a", "annotations", AnnotationOutcome) != "Confirmed" || c.says("a", "labels", LabelCommit) != c1 {
		t.Errorf("it asks %v, and the Node says %v", got, c.objects[nodesPath+"/a"])
	}
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { a.Serve(ctx) })
	eventually(t, "an Event", func() bool {
		return len(c.server.got()) > 0 && strings.Contains(c.server.got()[len(c.server.got())-1], `"reason":"Confirmed"`)
	})
	stop()
	serving.Wait()
	if got := c.requests(); !slices.Equal(got, []string{"POST " + eventsPath}) {
		t.Errorf("beside the agent's loop it asks %v", got)
	}
}

func TestCluster_PublishesARollbackBeforeItsSummaryDoes(t *testing.T) {
	c := newCluster(t, "a")
	agent := c.agent("a", t.TempDir())
	agent.Report(standing(lifecycle.Confirmed))
	node := in(cp, c1).node(false)
	node.State = lifecycle.PhaseRollingBack
	agent.SyncStatus(t.Context(), node)
	if got := c.says("a", "annotations", AnnotationOutcome); got != string(lifecycle.PhaseRollingBack) {
		t.Errorf("the outcome is %q, want %s", got, lifecycle.PhaseRollingBack)
	}
}
