package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// repairSite is a node whose Pod proxy runs the image a:1, and is repaired by hand.
type repairSite struct {
	twoPodSite
	observedNode
	// brokenImage is the image with which the proxy does not work.
	brokenImage string
	lacksServer bool
}

func newRepairSite(t *testing.T) *repairSite {
	t.Helper()
	s := &repairSite{twoPodSite: newTwoPodSite(t)}
	s.forAgent.Node = s
	s.judge = func(want health.DesiredState) error {
		if slices.ContainsFunc(want.Running, s.isBroken) {
			return &health.UnhealthyError{Reason: "the proxy does not start"}
		}
		return nil
	}
	s.rebuild()
	return s
}

func (s *repairSite) isBroken(m render.Manifest) bool {
	return m.File == "proxy.yaml" && m.Pod.Spec.Containers[0].Image == s.brokenImage
}

func (s *repairSite) ObservePods(_ context.Context, installed render.Manifests) (observations []health.PodObservation, _ error) {
	for _, m := range installed {
		observation := health.PodObservation{Manifest: m}
		if s.isBroken(m) {
			observation.Problem = "it is not ready"
			observation.LacksServer = s.lacksServer
		}
		observations = append(observations, observation)
	}
	return observations, nil
}

// restartAndReconcile starts a new agent, which has no backoff, and checks its Pods at once.
func (s *repairSite) restartAndReconcile(trigger agent.Trigger) {
	s.rebuild()
	s.Reconcile(s.t.Context(), trigger)
}

func (s *repairSite) breakProxy() {
	s.brokenImage = "a:1"
	s.restartAndReconcile(agent.TriggerPoll)
}

func (s *repairSite) editProxy() {
	s.site.edit("proxy.yaml", strings.Replace(s.file("proxy.yaml"), "image: a:1", "image: a:2", 1))
}

func (s *repairSite) wantProxy(image string) {
	s.t.Helper()
	if manifest := s.file("proxy.yaml"); !strings.Contains(manifest, "image: "+image+"\n") {
		s.t.Fatalf("want the image %s in\n%s\n%s", image, manifest, s.log.String())
	}
}

// wantWarning checks whether the node has a warning of a kind, and returns its message.
func (s *site) wantWarning(kind state.WarningKind, want bool) string {
	s.t.Helper()
	warnings := s.Store.LastSync().Warnings
	i := slices.IndexFunc(warnings, func(w state.Warning) bool { return w.Kind == kind })
	if (i >= 0) != want {
		s.t.Fatalf("warnings = %v; want one of the kind %s: %t", warnings, kind, want)
	}
	if i < 0 {
		return ""
	}
	return warnings[i].Message
}

func TestAgent_KeepsTheRepairOfABrokenPod(t *testing.T) {
	t.Run("it outlasts other commits and a rollback, and ends with a commit for its Pod", func(t *testing.T) {
		s := newRepairSite(t)
		s.breakProxy()
		s.editProxy()
		s.restartAndReconcile(agent.TriggerPoll)
		s.wantWarning(state.WarningEdit, true)
		s.pushPod("etcd", "a:3", "etcd-1")
		s.sync(lifecycle.Confirmed)
		s.wantProxy("a:2")

		s.brokenImage = "a:4"
		s.pushPod("proxy", "a:4", "proxy-2")
		s.sync(lifecycle.RolledBack)
		s.wantProxy("a:2")
		s.wantFile("proxy", "proxy-1")

		s.pushPod("proxy", "a:5", "proxy-1")
		s.sync(lifecycle.Confirmed)
		s.wantProxy("a:5")
		s.wantWarning(state.WarningEdit, false)
	})
	t.Run("the Pod may break during a hold", func(t *testing.T) {
		s := newRepairSite(t)
		s.holdNode()
		s.breakProxy()
		s.editProxy()
		s.hold(func(h *state.Holds) { h.Node = nil })
		s.sync(lifecycle.Unchanged)
		s.wantProxy("a:2")
	})
	t.Run("its mounted files are kept too, until an operator undoes both", func(t *testing.T) {
		s := newRepairSite(t)
		s.breakProxy()
		s.brokenImage = ""
		s.edit("proxy")
		s.edit("etcd")
		s.restartAndReconcile(agent.TriggerPoll)
		s.editProxy()
		s.sync(lifecycle.Unchanged)
		s.wantFile("proxy", "edited")
		s.wantFile("etcd", "etcd-1")
		s.Requests.ForceDriftRepair()
		s.sync(lifecycle.Confirmed)
		s.wantProxy("a:1")
		s.wantFile("proxy", "proxy-1")
	})
	t.Run("a mounted file that is merely missing is restored", func(t *testing.T) {
		s := newRepairSite(t)
		s.breakProxy()
		s.editProxy()
		s.removeFile(s.pathOf("proxy"))
		s.restartAndReconcile(agent.TriggerDrift)
		s.wantProxy("a:2")
		s.wantFile("proxy", "proxy-1")
	})
	t.Run("a missing file is also restored beside a file that repairs the Pod", func(t *testing.T) {
		s := newRepairSite(t)
		s.put("pods/proxy/kustomization.yaml", "namespace: kube-system\nresources: [pod.yaml]\nconfigMapGenerator: [{name: proxy, literals: [policy=1, other=2]}]\n")
		s.pushReadme()
		s.sync(lifecycle.Confirmed)
		s.breakProxy()
		s.edit("proxy")
		other := filepath.Join(filepath.Dir(s.pathOf("proxy")), "other")
		s.removeFile(other)
		s.restartAndReconcile(agent.TriggerDrift)
		s.wantFile("proxy", "edited")
		if data, err := os.ReadFile(other); string(data) != "2" {
			t.Errorf("the missing file is now %q, %v", data, err)
		}
	})
	t.Run("a missing or invalid manifest is no repair", func(t *testing.T) {
		s := newRepairSite(t)
		s.breakProxy()
		s.brokenImage = ""
		s.site.edit("proxy.yaml", "broken: [")
		s.restartAndReconcile(agent.TriggerDrift)
		s.wantProxy("a:1")
		if err := os.Remove(filepath.Join(s.dir, "proxy.yaml")); err != nil {
			t.Fatal(err)
		}
		s.restartAndReconcile(agent.TriggerDrift)
		s.wantProxy("a:1")
	})
	t.Run("the edit of a Pod that has recovered is saved and undone", func(t *testing.T) {
		s := newRepairSite(t)
		s.breakProxy()
		s.brokenImage = ""
		s.restartAndReconcile(agent.TriggerPoll)
		s.editProxy()
		edit := s.file("proxy.yaml")
		s.sync(lifecycle.Confirmed)
		s.wantProxy("a:1")
		saved := s.Store.LastSync().SavedEdits
		if len(saved) != 1 {
			t.Fatalf("saved edits = %v, want one", saved)
		}
		if data, err := os.ReadFile(saved[0].Copy); string(data) != edit {
			t.Errorf("the copy is %q, %v", data, err)
		}
	})
}

func TestAgent_KeepsAnEditThatWasPushed(t *testing.T) {
	t.Run("it polls at its start, and confirms nothing", func(t *testing.T) {
		s := newRepairSite(t)
		confirmed := *s.Store.State().Confirmed
		s.editProxy()
		s.pushPod("proxy", "a:2", "proxy-1")
		s.restartAndReconcile(agent.TriggerDrift)
		s.wantProxy("a:2")
		if now := s.Store.State().Confirmed; now.Digest != confirmed.Digest {
			t.Errorf("the node has confirmed %+v without a change", now)
		}
		s.sync(lifecycle.Confirmed)
		s.wantDrift()
	})
	t.Run("a revert ends it, unless it also repairs the Pod", func(t *testing.T) {
		for isBroken, want := range map[bool]string{false: "a:1", true: "a:2"} {
			s := newRepairSite(t)
			if isBroken {
				s.breakProxy()
			}
			s.editProxy()
			s.pushPod("proxy", "a:2", "proxy-1")
			s.restartAndReconcile(agent.TriggerDrift)
			s.wantProxy("a:2")
			s.pushPod("proxy", "a:1", "proxy-1")
			s.restartAndReconcile(agent.TriggerPoll)
			s.wantProxy(want)
		}
	})
	t.Run("a blocked commit is no reason", func(t *testing.T) {
		s := newRepairSite(t)
		s.brokenImage = "a:2"
		s.pushPod("proxy", "a:2", "proxy-1")
		s.sync(lifecycle.RolledBack)
		s.editProxy()
		s.restartAndReconcile(agent.TriggerDrift)
		s.wantProxy("a:1")
	})
}

func TestAgent_PutsAnEditBackAfterAFailedRepair(t *testing.T) {
	for name, c := range map[string]struct {
		duringRepair func(*repairSite)
		want         string
	}{
		"the Pod fails by itself": {func(*repairSite) {}, "a:2"},
		"its server is down":      {func(s *repairSite) { s.lacksServer = true }, "a:1"},
		"the node is held":        {func(s *repairSite) { s.holdNode() }, "a:1"},
		"there is a newer edit": {func(s *repairSite) {
			s.site.edit("proxy.yaml", strings.Replace(s.file("proxy.yaml"), "image: a:1", "image: a:3", 1))
		}, "a:3"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRepairSite(t)
			s.editProxy()
			s.brokenImage = "a:1"
			judge := s.judge
			s.judge = func(want health.DesiredState) error {
				c.duringRepair(s)
				return judge(want)
			}
			s.restartAndReconcile(agent.TriggerDrift)
			s.wantProxy(c.want)
		})
	}
}

// failingKubelet reports the proxy as unhealthy.
type failingKubelet struct{ *node }

func (failingKubelet) UnhealthyPods(context.Context, render.Manifests) (map[string]string, error) {
	return map[string]string{"proxy.yaml": "it is not ready"}, nil
}

func TestAgent_RemovesTheUIDOfAKeptEdit(t *testing.T) {
	for name, c := range map[string]struct {
		trigger      agent.Trigger
		reportsDrift bool
	}{
		"after the edit":         {trigger: agent.TriggerDrift},
		"in a sync":              {trigger: agent.TriggerPoll},
		"not with drift: report": {trigger: agent.TriggerPoll, reportsDrift: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRepairSite(t)
			s.forRollout.Node = failingKubelet{&s.node}
			s.ReportDrift = c.reportsDrift
			s.breakProxy()
			s.site.edit("proxy.yaml", strings.Replace(s.file("proxy.yaml"), "\nspec:\n", "\n  uid: u1\nspec:\n  hostNetwork: true\n", 1))
			s.restartAndReconcile(c.trigger)
			if got := s.file("proxy.yaml"); !strings.Contains(got, "hostNetwork: true") || strings.Contains(got, "uid: u1") != c.reportsDrift {
				t.Errorf("the manifest is\n%s", got)
			}
		})
	}
}
