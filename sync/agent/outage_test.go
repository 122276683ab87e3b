package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newProgramManifest(t *testing.T, program string) render.Manifest {
	t.Helper()
	const format = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: c, image: i, command: [%[1]s]}]}\n"
	manifest, err := render.Parse(program+".yaml", fmt.Appendf(nil, format, program))
	mustSucceed(t, err)
	return manifest
}

// silentCluster is a cluster that is down until a test says otherwise.
type silentCluster struct {
	noFleet
	isReachable, isLocalServerReady bool
}

func (c *silentCluster) IsReachable(context.Context) bool { return c.isReachable }

func (c *silentCluster) ReadVersions(context.Context, time.Duration) ([]guard.ClusterNode, error) {
	if c.isReachable {
		return nil, nil
	}
	return nil, os.ErrDeadlineExceeded
}

func (c *silentCluster) RoundTrip(*http.Request) (*http.Response, error) {
	if c.isLocalServerReady {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}
	return nil, os.ErrDeadlineExceeded
}

// cutOffNode is a node that cannot get a rollout slot for its commit.
type cutOffNode struct {
	*Agent
	t        *testing.T
	dir      string
	cluster  silentCluster
	logs     strings.Builder
	previous *state.NewestCommit
	commit   PollResult
}

// newCutOffNode returns a node with a Pod for each program. Its etcd cluster had one member when it last answered.
func newCutOffNode(t *testing.T, programs ...string) *cutOffNode {
	n := &cutOffNode{t: t, dir: t.TempDir(), previous: &state.NewestCommit{Commit: "broken"}}
	n.commit.newest = state.Origin{Commit: "fix", Digest: "fixed"}
	n.commit.Revision.Origin = n.commit.newest
	for _, program := range programs {
		manifest := newProgramManifest(t, program)
		mustSucceed(t, os.WriteFile(filepath.Join(n.dir, manifest.File), manifest.Data, 0o600))
	}
	record := filepath.Join(t.TempDir(), "peers.json")
	store, err := state.Open(filepath.Join(t.TempDir(), "state"))
	mustSucceed(t, err, os.WriteFile(record, []byte(`{"membership": {"local": 1, "members": [{"id": 1}]}}`), 0o600))
	t.Cleanup(func() { mustSucceed(t, store.Close()) })
	log := logrus.New()
	log.SetOutput(&n.logs)
	forRollout := rollout.WithoutChecks(manifestdir.New(n.dir), volumes.New(t.TempDir()), store, log)
	n.Agent = New(Dependencies{
		Poller: &Poller{}, Rollout: rollout.New(forRollout, rollout.Settings{UsesSlots: true}), Store: store, Log: log,
		Fleet: &n.cluster, Node: Unobserved, Host: NoHost, Data: NoData, DirWatcher: &Inotify{}, Heartbeat: func(time.Duration) {},
	}, Settings{KubeletKubeconfig: filepath.Join(t.TempDir(), "kubelet.conf")})
	n.outage.peers = peers.New(peers.Config{File: record, Transport: &n.cluster})
	return n
}

func (n *cutOffNode) optionsFor(req request) rollout.Options {
	return n.rolloutOptions(n.exemptFromSlot(n.t.Context(), req, n.commit), nil)
}

func (n *cutOffNode) skipsSlot() bool { return !n.optionsFor(request{}).Fleet.HasSlots() }

func (n *cutOffNode) confirm(digest string) {
	mustSucceed(n.t, n.Store.Save(state.State{Confirmed: &state.Origin{Digest: digest}}))
}

func TestOutageWatch_ExemptsOnlyAFixFromTheSlot(t *testing.T) {
	for name, test := range map[string]struct {
		// These run before and after the commit arrives.
		before, after func(*cutOffNode)
		want          bool
	}{
		"a fix":                                      {before: func(n *cutOffNode) { n.confirm("broken") }, want: true},
		"a fix for a node without a revision":        {want: true},
		"a commit that changes nothing":              {before: func(n *cutOffNode) { n.confirm("fixed") }},
		"a commit that was already waiting":          {before: func(n *cutOffNode) { n.previous.Commit = "fix" }},
		"a commit of unknown age":                    {before: func(n *cutOffNode) { n.previous = nil }},
		"a commit that was unusable when it arrived": {before: func(n *cutOffNode) { n.commit.Err = os.ErrInvalid }, after: func(n *cutOffNode) { n.commit.Err = nil }},
		"a commit from before the outage":            {before: func(n *cutOffNode) { n.cluster.isLocalServerReady = true }},
		"a commit from an earlier outage": {after: func(n *cutOffNode) {
			n.cluster.isLocalServerReady = true
			n.skipsSlot()
		}},
		"a commit whose route is unknown": {before: func(n *cutOffNode) { n.commit.step.undecided = os.ErrDeadlineExceeded }},
		"a step before a barrier":         {before: func(n *cutOffNode) { n.commit.step.Steps = []route.Step{{Commit: "fix"}} }},
		"a paused commit":                 {before: func(n *cutOffNode) { n.commit.Revision.Place.Group.Pause = true }},
		"another API server answers":      {before: func(n *cutOffNode) { n.cluster.isReachable = true }},
		"the API server is not observed":  {before: func(n *cutOffNode) { n.outage.peers = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newCutOffNode(t, "etcd", "kube-apiserver")
				if test.before != nil {
					test.before(n)
				}
				n.outage.noteFix(t.Context(), n.previous, n.commit)
				if test.after != nil {
					test.after(n)
				}
				n.cluster.isLocalServerReady = false
				for downFor := time.Duration(0); downFor < 2*minOutageDuration; downFor += time.Minute {
					if got, want := n.skipsSlot(), test.want && downFor >= minOutageDuration; got != want {
						t.Errorf("after %s, the commit skips the slot: %t, want %t", downFor, got, want)
					}
					time.Sleep(time.Minute)
				}
				if count := strings.Count(n.logs.String(), "without a rollout slot"); test.want && count != 1 {
					t.Errorf("the exemption was announced %d times, want once", count)
				}
			})
		})
	}
}

func TestOutageWatch_IgnoresANodeWithoutSlots(t *testing.T) {
	n := newCutOffNode(t, "etcd", "kube-apiserver")
	n.fleet.Fleet = NoFleet
	if _, isDown := n.outage.observe(t.Context()); isDown {
		t.Error("the API server was probed, although the node needs no slot")
	}
}

func TestOutageWatch_OutlastsAnUnreadableDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCutOffNode(t, "etcd", "kube-apiserver")
		n.outage.observe(t.Context())
		time.Sleep(time.Minute)
		mustSucceed(t, os.Rename(n.dir, n.dir+".moved"))
		n.outage.observe(t.Context())
		mustSucceed(t, os.Rename(n.dir+".moved", n.dir))
		if downFor, _ := n.outage.observe(t.Context()); downFor != time.Minute {
			t.Errorf("the outage has lasted %s, want a minute", downFor)
		}
	})
}
