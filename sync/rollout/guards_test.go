package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const (
	etcd36, etcd37 = "registry.k8s.io/etcd:3.6.16-0", "registry.k8s.io/etcd:3.7.3-0"
	api37, api38   = "registry.k8s.io/kube-apiserver:v1.37.2", "registry.k8s.io/kube-apiserver:v1.38.0"
)

func TestWhatAGuardObjectsToIsRefusedUntilItsFleetFileNamesIt(t *testing.T) {
	for _, c := range []struct {
		name, before, after string
		kubelet             string
		override            nodeselect.Override
	}{
		{name: "an etcd downgrade", before: "etcd=" + etcd37, after: "etcd=" + etcd36,
			override: nodeselect.Override{Guard: nodeselect.EtcdVersion, Of: "kube-system/etcd 3.7.3 -> 3.6.16"}},
		{name: "a kubelet that is too old", before: "kube-apiserver=" + api37, after: "kube-apiserver=" + api38, kubelet: "v1.34.4",
			override: nodeselect.Override{Guard: nodeselect.VersionSkew}},
		{name: "the last of the control plane", before: "etcd=" + etcd37, after: "web=web:1",
			override: nodeselect.Override{Guard: nodeselect.LastControlPlanePod}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t)
			m.Version = c.kubelet
			m.apply(revision("c1", c.before), lifecycle.Confirmed)
			next := revision("c2", c.after)
			before := m.files()
			refused := m.apply(next, lifecycle.Refused)
			if m.files() != before || m.Store.State().InProgress != nil {
				t.Errorf("the folder has %s, state %+v", m.files(), m.Store.State())
			}
			if c.override.Of == "" { // as the refusal prints it, ready to be copied
				_, rest, _ := strings.Cut(refused.Error(), "of: ")
				c.override.Of = strings.Trim(strings.SplitN(rest, "\n", 2)[0], `"}`)
			}
			if !strings.Contains(refused.Error(), "nothing was changed") || !strings.Contains(refused.Error(), string(c.override.Guard)) {
				t.Errorf("%v", refused)
			}
			next.Overrides = []nodeselect.Override{{Guard: c.override.Guard, Of: "something else"}}
			m.apply(next, lifecycle.Refused)
			next.Overrides = []nodeselect.Override{c.override}
			m.apply(next, lifecycle.Confirmed)
		})
	}
}

func TestAForeignFileThatShadowsAPodCanBeOverriddenByName(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml.bak", pod("etcd", "etcd:0"))
	next := revision("c1", "etcd=etcd:1")
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "etcd.yaml.old"}}
	m.apply(next, lifecycle.Refused)
	if preview, err := m.Preview(t.Context(), next, m.LeaveDrift); err != nil || preview.Outcome != lifecycle.Refused || len(preview.Objections) != 1 {
		t.Errorf("preview %+v: %v", preview, err)
	}
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "etcd.yaml.bak"}}
	m.apply(next, lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 etcd.yaml.bak=etcd:0" {
		t.Error(got)
	}
}

// A pull may take minutes, in which somebody keeps a copy of the manifest that works.
func TestWhatIsPutIntoTheFolderDuringAPullIsSeen(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.Images = func(context.Context, render.Manifests) error {
		m.write("etcd.yaml.bak", pod("etcd", "etcd:1"))
		return nil
	}
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Refused)
	if got := m.files(); got != "etcd.yaml=etcd:1 etcd.yaml.bak=etcd:1" {
		t.Error(got)
	}
}

func TestAKubeletThatDoesNotAnswerCanBeOverridden(t *testing.T) {
	m := newMachine(t)
	m.answers = func(context.Context) error { return errors.New("the kubelet does not answer") }
	next := revision("c1", "etcd=etcd:1")
	next.ContentID = "3f2a9c1d0b7e"
	err := m.apply(next, lifecycle.Refused)
	has(t, err, "KubeletUnreachable", "retried on every sync")
	if strings.Contains(err.Error(), "override") || strings.Contains(err.Error(), "revert") {
		t.Errorf("a refusal that clears by itself advises more than waiting: %v", err)
	}
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.KubeletNotReady, Of: "kubelet"}}
	m.apply(next, lifecycle.Confirmed)
}

func TestNoOverrideLetsANodeChangeUnderAnotherName(t *testing.T) {
	m := newMachine(t)
	m.answers = func(context.Context) error { return fmt.Errorf("%w: cp-1, not n", health.ErrNodeNameMismatch) }
	next := revision("c1", "etcd=etcd:1")
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.KubeletNotReady, Of: "kubelet"}}
	m.apply(next, lifecycle.Failed)
	if got := m.files(); got != "" {
		t.Error(got)
	}
}

func TestImagesAreThereBeforeAnythingIsWritten(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
	m.Images = func(_ context.Context, set render.Manifests) error {
		if got := m.files(); got != "etcd.yaml=etcd:1 web.yaml=web:1" || len(set) != 1 || image(set[0]) != "etcd:2" {
			t.Errorf("asked for %v when the folder had %s", set, got)
		}
		if m.Store.State().InProgress != nil {
			t.Error("the change is recorded already")
		}
		return nil
	}
	m.apply(revision("c2", "etcd=etcd:2", "web=web:1"), lifecycle.Confirmed)
}

func TestAnImageThatCannotBeHadRefusesTheRevisionAndIsAskedForLessAndLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
		missing, asked := errors.New("the registry does not answer"), 0
		m.Images = func(context.Context, render.Manifests) error { asked++; return missing }
		next := revision("c2", "etcd=etcd:2")
		said := m.apply(next, lifecycle.Refused)
		for range 120 { // an hour of polls
			time.Sleep(30 * time.Second)
			if err := m.apply(next, lifecycle.Refused); err.Error() != said.Error() {
				t.Fatalf("it says now %v, said %v: each would be logged", err, said)
			}
		}
		if asked < 12 || asked > 30 {
			t.Errorf("asked %d times in an hour", asked)
		}
		if state := m.Store.State(); len(state.Rejected)+len(state.Deferred) != 0 || state.InProgress != nil || m.files() != "etcd.yaml=etcd:1" {
			t.Errorf("state %+v, the folder has %s", state, m.files())
		}
		missing = nil
		time.Sleep(10 * time.Minute)
		m.apply(next, lifecycle.Confirmed)
	})
}

func TestAManifestThatIsGoneIsPutBackWithoutItsImage(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "etcd=etcd:1", "web=web:1")
	m.apply(next, lifecycle.Confirmed)
	m.Images = func(_ context.Context, set render.Manifests) error {
		return errors.New("the registry does not answer")
	}
	if err := os.Remove(filepath.Join(m.dir, "etcd.yaml")); err != nil {
		t.Fatal(err)
	}
	m.apply(next, lifecycle.Confirmed)
	m.write("web.yaml", pod("web", "web:by-hand")) // this one runs: it is not taken down for an image that is not there
	m.apply(next, lifecycle.Refused)
	if got := m.files(); got != "etcd.yaml=etcd:1 web.yaml=web:by-hand" {
		t.Error(got)
	}
}

func TestWhileARevisionIsRefusedTheConfirmedOneIsKeptInPlace(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd="+etcd37, "web=web:1"), lifecycle.Confirmed)
	if err := os.Remove(filepath.Join(m.dir, "web.yaml")); err != nil {
		t.Fatal(err)
	}
	err := m.apply(revision("c2", "etcd="+etcd36, "web=web:1"), lifecycle.Confirmed)
	if err == nil || !strings.Contains(err.Error(), "EtcdVersion") {
		t.Errorf("the refusal is lost: %v", err)
	}
	if got := m.files(); got != "etcd.yaml="+etcd37+" web.yaml=web:1" {
		t.Error(got)
	}
}

// An etcd that ran with its new minor version must not be handed back to the old binary because another Pod is bad.
func TestAnEtcdThatRanWithANewMinorVersionKeepsIt(t *testing.T) {
	for _, crash := range []bool{false, true} {
		m := newMachine(t)
		m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver=api:1"), lifecycle.Confirmed)
		m.judge = unhealthyWith("api:bad")
		bad := revision("c2", "etcd="+etcd37, "kube-apiserver=api:bad")
		if crash { // between the etcd that is healthy and the API server
			ctx, cancel := context.WithCancel(t.Context())
			m.judge = func(ctx context.Context, want health.DesiredState) error {
				if image(want.Running[0]) == etcd37 {
					cancel()
					return context.Cause(ctx)
				}
				return nil
			}
			m.Apply(ctx, bad) //nolint:errcheck // it is stopped
			m.stop()
			m.start()
			m.judge = unhealthyWith("api:bad")
			if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
				t.Fatal(outcome, err)
			}
		} else {
			m.apply(bad, lifecycle.RolledBack)
		}
		if got := m.files(); got != "etcd.yaml="+etcd37+" kube-apiserver.yaml=api:1" {
			t.Fatalf("crash %v: the folder has %s", crash, got)
		}
		if m.Store.State().Rejection(bad.Digest) == nil {
			t.Error("not blocked")
		}
		m.apply(bad, lifecycle.Refused)
		if got := m.files(); got != "etcd.yaml="+etcd37+" kube-apiserver.yaml=api:1" {
			t.Errorf("keeping the confirmed revision in place made it %s", got)
		}
		m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver=api:1"), lifecycle.Refused) // the revert: etcd does not go back
		m.apply(revision("c3", "etcd="+etcd37, "kube-apiserver=api:3"), lifecycle.Confirmed)
	}
}

func TestAnEtcdThatWasOnlyFoundAndKeepsItsNewVersionIsNotOurs(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", etcd36))
	m.apply(revision("c0", "web=web:1"), lifecycle.Confirmed)
	m.judge = unhealthyWith("web:bad")
	m.apply(revision("c1", "etcd="+etcd37, "web=web:bad"), lifecycle.RolledBack)
	m.apply(revision("c2", "web=web:2"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml="+etcd37+" web.yaml=web:2" {
		t.Error(got)
	}
}

// An etcd that is the whole change: what ran with the new version keeps it also if another Pod is unhealthy with it.
func TestAnEtcdThatIsTheWholeChangeKeepsItsNewVersion(t *testing.T) {
	for _, crash := range []bool{false, true} {
		m := newMachine(t)
		m.apply(revision("c1", "etcd="+etcd36, "kube-apiserver=api:1"), lifecycle.Confirmed)
		next := revision("c2", "etcd="+etcd37, "kube-apiserver=api:1")
		illWithIt := func(_ context.Context, want health.DesiredState) error {
			if len(want.Running) == 2 && image(m.read("etcd.yaml")) == etcd37 {
				return &health.UnhealthyError{Reason: "the API server is not ready"}
			}
			return nil
		}
		if crash { // within etcd's soak
			ctx, cancel := context.WithCancel(t.Context())
			m.judge = func(ctx context.Context, _ health.DesiredState) error { cancel(); return context.Cause(ctx) }
			m.Apply(ctx, next) //nolint:errcheck // it is stopped
			m.stop()
			m.start()
			m.judge = illWithIt
			m.Resume(t.Context()) //nolint:errcheck // what counts is the file
		} else {
			m.judge = illWithIt
			m.Apply(t.Context(), next) //nolint:errcheck // what counts is the file
		}
		if got := image(m.read("etcd.yaml")); got != etcd37 {
			t.Errorf("crash %v: etcd was handed back to %s", crash, got)
		}
	}
}

// Somebody has put an old etcd in place by hand, and has it put back. That it would not be allowed to go up from there must not keep it there.
func TestAnOldEtcdThatWasPutThereByHandIsReplaced(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=registry.k8s.io/etcd:3.6.16-0"), lifecycle.Confirmed)
	m.write("etcd.yaml", pod("etcd", "registry.k8s.io/etcd:3.5.21-0"))
	m.ForceRepair = true
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || err != nil {
		t.Errorf("%s %v", outcome, err)
	}
}

func TestAPodThatTheKubeletHasFromAURLTooIsInTheWay(t *testing.T) {
	m := newMachine(t)
	m.FromURL = func(_ context.Context, set render.Manifests) (render.Manifests, error) { return set, nil }
	next := revision("c1", "web=web:1")
	err := m.apply(next, lifecycle.Refused)
	if !strings.Contains(err.Error(), `of: "staticPodURL: kube-system/web"`) || m.files() != "" {
		t.Errorf("%v; in place: %s", err, m.files())
	}
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "staticPodURL: kube-system/web"}}
	m.apply(next, lifecycle.Confirmed)
}

func TestWhatAnOlderKubeletRefusesIsNotWritten(t *testing.T) {
	m := newMachine(t)
	m.Version = "v1.34.3"
	m.KubeletConfig = guard.Node{FeatureGates: map[string]bool{}}
	m.rebuild()
	next := revision("c1")
	manifest, err := render.Parse("web.yaml", []byte(strings.Replace(pod("web", "web:1"), "image:", "restartPolicy: OnFailure\n    image:", 1)))
	if err != nil {
		t.Fatal(err)
	}
	next.Manifests = render.Manifests{manifest}
	next.Digest = next.Manifests.Digest()
	err = m.apply(next, lifecycle.Refused)
	if !strings.Contains(err.Error(), `of: "kubelet 1.34 with kube-system/web spec.containers[0].restartPolicy"`) || m.files() != "" {
		t.Errorf("%v; in place: %s", err, m.files())
	}
	// The feature gate takes effect for static Pods only from 1.35.
	m.KubeletConfig.FeatureGates["ContainerRestartRules"] = true
	m.apply(next, lifecycle.Refused)
	m.Version = "v1.35.4"
	m.KubeletConfig.FeatureGates = map[string]bool{"ContainerRestartRules": false, "RestartAllContainersOnContainerExits": false}
	m.rebuild()
	m.apply(next, lifecycle.Refused)
	m.KubeletConfig.FeatureGates["ContainerRestartRules"] = true
	m.apply(next, lifecycle.Confirmed)
}
