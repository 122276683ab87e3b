package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// twoPodSite is a site whose Pods etcd and proxy each mount a ConfigMap with the file "policy".
type twoPodSite struct{ *audited }

// newTwoPodSite returns a site that runs a confirmed revision, in which the files contain "etcd-1" and "proxy-1".
func newTwoPodSite(t *testing.T) twoPodSite {
	t.Helper()
	s := twoPodSite{newAudited(t)}
	s.pushPod("etcd", "a:1", "etcd-1")
	s.pushPod("proxy", "a:1", "proxy-1")
	s.put("pods/kustomization.yaml", "resources: [etcd, proxy]\n")
	s.pushReadme()
	s.sync(lifecycle.Confirmed)
	return s
}

func (s twoPodSite) pushPod(pod, image, content string) {
	s.t.Helper()
	s.put("pods/"+pod+"/kustomization.yaml", fmt.Sprintf("namespace: kube-system\nresources: [pod.yaml]\nconfigMapGenerator: [{name: %s, literals: [policy=%s]}]\n", pod, content))
	s.put("pods/"+pod+"/pod.yaml", fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec:\n"+
		"  containers: [{name: a, image: %q, volumeMounts: [{name: v, mountPath: /v}]}]\n  volumes: [{name: v, configMap: {name: %[1]s}}]\n", pod, image))
	s.pushReadme()
}

// pushReadme commits the working tree. On its own it changes nothing on the node.
func (s twoPodSite) pushReadme() {
	s.t.Helper()
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "--allow-empty", "-m", "update")
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
}

func (s twoPodSite) pathOf(pod string) string {
	return filepath.Join(s.root, configmap.ReferencedDigests([]byte(s.file(pod + ".yaml")))[0], "policy")
}

func (s twoPodSite) edit(pod string) {
	s.t.Helper()
	if err := os.WriteFile(s.pathOf(pod), []byte("edited"), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

func (s twoPodSite) wantFile(pod, want string) {
	s.t.Helper()
	if got, err := os.ReadFile(s.pathOf(pod)); string(got) != want {
		s.t.Errorf("the file of Pod %s = %q, %v; want %q", pod, got, err, want)
	}
}

// wantDrift checks that the status lists drift for exactly these Pods.
func (s twoPodSite) wantDrift(pods ...string) {
	s.t.Helper()
	drift := s.Store.LastSync().Drift
	if len(drift) != len(pods) {
		s.t.Fatalf("drift = %q, want drift of %q", drift, pods)
	}
	for i, pod := range pods {
		if !strings.Contains(drift[i], "kube-system/"+pod) {
			s.t.Errorf("drift = %q, want drift of %q", drift, pods)
		}
	}
}

func (s twoPodSite) holdNode() {
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{Reason: "repair"} })
}

func (s twoPodSite) holdEtcd() {
	s.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/etcd": {Reason: "repair"}} })
}

func (s twoPodSite) reportDrift() {
	s.ReportDrift = true
	s.rebuild()
}

func (s twoPodSite) release() { s.hold(func(h *state.Holds) { *h = state.Holds{} }) }

// failImage makes the node unhealthy while it is to run an image.
func (s twoPodSite) failImage(image string) {
	s.judge = func(want health.DesiredState) error {
		for _, m := range want.Running {
			if m.Pod.Spec.Containers[0].Image == image {
				return &health.UnhealthyError{Reason: image + " does not start"}
			}
		}
		return nil
	}
}

func TestVolumeDrift_SurvivesCommitThatChangesNothing(t *testing.T) {
	for name, protect := range map[string]func(twoPodSite){
		"node hold":     twoPodSite.holdNode,
		"Pod hold":      twoPodSite.holdEtcd,
		"drift: report": twoPodSite.reportDrift,
	} {
		t.Run(name, func(t *testing.T) {
			s := newTwoPodSite(t)
			protect(s)
			s.edit("etcd")
			s.pushReadme()
			if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "drift in mounted files is left in place") {
				t.Errorf("the log does not mention the edit:\n%s", log)
			}
			if log := s.sync(lifecycle.Unchanged); log != "" {
				t.Errorf("the second poll logs:\n%s", log)
			}
			s.wantFile("etcd", "edited")
			s.wantDrift("etcd")

			s.release()
			s.ReportDrift = false
			s.rebuild()
			s.sync(lifecycle.Unchanged)
			s.wantFile("etcd", "etcd-1")
			s.wantDrift()
		})
	}
}

func TestVolumeDrift_PodHoldProtectsOnlyThatPod(t *testing.T) {
	s := newTwoPodSite(t)
	s.holdEtcd()
	s.edit("etcd")
	s.edit("proxy")
	s.sync(lifecycle.Unchanged)
	s.wantFile("proxy", "proxy-1")
	s.wantFile("etcd", "edited")

	s.pushPod("proxy", "a:2", "proxy-1")
	s.sync(lifecycle.Confirmed)
	s.wantFile("etcd", "edited")
	s.wantDrift("etcd")

	s.failImage("a:3")
	s.pushPod("proxy", "a:3", "proxy-1")
	s.sync(lifecycle.RolledBack)
	s.wantFile("etcd", "edited")
	s.wantDrift("etcd")
}

func TestVolumeDrift_PodHoldProtectsSharedVolume(t *testing.T) {
	s := newTwoPodSite(t)
	s.pushPod("proxy", "a:1", "etcd-1")
	s.sync(lifecycle.Confirmed)
	s.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/proxy": {}} })
	s.edit("proxy")
	s.pushPod("etcd", "a:2", "etcd-1")
	s.sync(lifecycle.Confirmed)
	s.wantFile("proxy", "edited")
}

func TestVolumeDrift_ReportEndsWithNewRevision(t *testing.T) {
	t.Run("a confirmed revision restores the files of all Pods", func(t *testing.T) {
		s := newTwoPodSite(t)
		s.reportDrift()
		s.edit("etcd")
		s.pushPod("proxy", "a:2", "proxy-1")
		s.sync(lifecycle.Confirmed)
		s.wantFile("etcd", "etcd-1")
		s.wantDrift()
	})
	t.Run("an automatic rollback returns to the confirmed files", func(t *testing.T) {
		s := newTwoPodSite(t)
		s.reportDrift()
		s.edit("etcd")
		s.failImage("a:2")
		s.pushPod("etcd", "a:2", "etcd-2")
		s.sync(lifecycle.RolledBack)
		s.wantFile("etcd", "etcd-1")
	})
}

func TestVolumeDrift_OperatorRollbackRestoresFiles(t *testing.T) {
	s := newTwoPodSite(t)
	first := s.Store.State().Confirmed.Digest
	s.edit("etcd")
	s.pushPod("etcd", "a:1", "etcd-2") // The edited directory is no longer mounted.
	s.sync(lifecycle.Confirmed)
	s.edit("proxy")
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{Revision: first} })
	s.sync(lifecycle.Confirmed)
	s.wantFile("etcd", "etcd-1")
	s.wantFile("proxy", "proxy-1")

	s.edit("etcd")
	s.sync(lifecycle.Held)
	s.wantFile("etcd", "edited")
}

func TestVolumeDrift_PushedFixIsNotUndoneFirst(t *testing.T) {
	s := newTwoPodSite(t)
	s.edit("etcd")
	old := s.pathOf("etcd")
	s.pushPod("etcd", "a:1", "edited")
	s.sync(lifecycle.Confirmed)
	s.wantFile("etcd", "edited")
	if got, err := os.ReadFile(old); string(got) != "edited" {
		t.Errorf("the previous Pod's file = %q, %v; want the edit", got, err)
	}
}

func TestVolumeDrift_PodHoldOnDegradedNode(t *testing.T) {
	s := newTwoPodSite(t)
	s.judge = unhealthy
	s.pushPod("proxy", "a:2", "proxy-1")
	s.sync(lifecycle.Degraded)
	s.holdEtcd()
	s.edit("etcd")
	s.sync(lifecycle.Degraded)
	s.wantFile("etcd", "edited")
}

func TestVolumeDrift_PutBack(t *testing.T) {
	s := newTwoPodSite(t)
	s.reportDrift()
	s.holdEtcd()
	s.edit("etcd")
	s.edit("proxy")
	s.sync(lifecycle.Unchanged)
	s.wantDrift("etcd", "proxy")

	s.Requests.ForceDriftRepair()
	s.sync(lifecycle.Held)
	s.wantFile("proxy", "proxy-1")
	s.wantFile("etcd", "edited")
	if got := s.Store.LastSync().Error; !strings.Contains(got, "perch release --pod kube-system/etcd") {
		t.Errorf("error = %q, want the command that releases the Pod", got)
	}

	s.release()
	s.Requests.ForceDriftRepair()
	s.sync(lifecycle.Unchanged)
	s.wantFile("etcd", "etcd-1")
	s.wantDrift()
}

func TestVolumes_ModeIsRestoredAtEachPoll(t *testing.T) {
	s := newTwoPodSite(t)
	s.holdNode()
	if err := os.Chmod(s.root, 0o755); err != nil {
		t.Fatal(err)
	}
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "restored mode 0700") {
		t.Errorf("the log does not mention the mode:\n%s", log)
	}
	if info, err := os.Stat(s.root); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the volumes directory = %v, %v; want mode 0700", info.Mode(), err)
	}
}
