package agent_test

import (
	"context"
	"regexp"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const contentFleet = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n"

func TestAgent_PrintedOverrideAllowsOneChange(t *testing.T) {
	s := newSite(t)
	last := s.published()
	s.push("etcd:3.6.1")
	s.sync(lifecycle.Confirmed)
	s.node.answers = func(context.Context, render.Manifests) error { return health.ErrKubeletInitializing }

	s.push("etcd:3.6.2")
	s.sync(lifecycle.Refused)
	printed := regexp.MustCompile(`(?s)\noverrides:\n.*`).FindString(last.Error)
	s.put("perch.yaml", contentFleet+printed+"\n")
	s.push("etcd:3.6.2")
	s.sync(lifecycle.Confirmed)
	if len(last.Warnings) > 0 {
		t.Errorf("warnings: %v", last.Warnings)
	}

	s.push("etcd:3.6.3")
	s.sync(lifecycle.Refused)

	s.put("perch.yaml", contentFleet+"overrides: [{guard: KubeletNotReady, of: kubelet}]\n")
	s.push("etcd:3.6.3")
	s.sync(lifecycle.Confirmed)
	if len(last.Warnings) != 1 || last.Warnings[0].Kind != state.WarningOverride {
		t.Errorf("warnings for the override of earlier releases: %v", last.Warnings)
	}
}

func TestAgent_ContentID(t *testing.T) {
	s := newSite(t)
	prepare := func() string {
		t.Helper()
		s.push("etcd:3.6.1")
		polled := s.Poller.Poll(t.Context())
		revision, err := polled.Revision, polled.Err
		if err != nil {
			t.Fatal(err)
		}
		return revision.ContentID
	}
	// Overrides in users' repositories contain the ID, so it has to stay the same in every release.
	const want = "39c5f1e3a7f4"
	if got := prepare(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	s.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeNames: [\"n\"]}]\n")
	if prepare() == want {
		t.Error("the ID does not cover which nodes run an overlay")
	}
	withNodes := func(nodes string) string {
		t.Helper()
		s.put("perch.yaml", contentFleet+"nodes: "+nodes+"\n")
		return prepare()
	}
	if withNodes("[]") == want {
		t.Error("the ID does not cover whether variables are enabled")
	}
	first := withNodes("[{name: other, vars: {a: 1}}]")
	if withNodes("[{name: other, vars: {a: 2}}]") == first {
		t.Error("the ID does not cover the variables of every node")
	}
	if withNodes("[{name: other, vars: {a: 1}, labels: {b: c}}]") != first {
		t.Error("the ID covers labels, which no agent uses")
	}
}
