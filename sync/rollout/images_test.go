package rollout_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// imageNode adds a runtime and a registry to a machine. All images are usable, except those in missing.
type imageNode struct {
	rollout.Node
	missing map[string]images.Cause
	// contactRegistry is called for each pull of a missing image.
	contactRegistry func(context.Context) error
	// leavesPullsToKubelet corresponds to runtime.pullImages: false.
	leavesPullsToKubelet bool
	// afterPull, if set, is called after each pull of a missing image.
	afterPull func()
	pulls     int
	lookups   int
}

func registryUp(context.Context) error   { return nil }
func registryDown(context.Context) error { return errors.New("connection refused") }
func registryHanging(ctx context.Context) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func addImageNode(m *machine) *imageNode {
	n := &imageNode{Node: m.Node, missing: map[string]images.Cause{}, contactRegistry: registryUp}
	m.Node = n
	m.rebuild()
	return n
}

func (n *imageNode) collect(name string) { n.missing[name] = images.CauseAbsent }

func (n *imageNode) FindMissingImages(_ context.Context, set render.Manifests) (missing []images.Missing, _ error) {
	n.lookups++
	for _, manifest := range set {
		if cause := n.missing[image(manifest)]; cause != "" {
			missing = append(missing, images.Missing{Image: image(manifest), Cause: cause})
		}
	}
	return missing, nil
}

func (n *imageNode) Pull(ctx context.Context, set render.Manifests) error {
	for _, manifest := range set {
		cause := n.missing[image(manifest)]
		if cause == "" || n.leavesPullsToKubelet {
			continue
		}
		n.pulls++
		if err := n.contactRegistry(ctx); err != nil {
			return err
		}
		if cause == images.CauseAbsent {
			delete(n.missing, image(manifest))
		}
		if n.afterPull != nil {
			n.afterPull()
		}
	}
	return nil
}

// runWithImages runs a test on a machine that has confirmed the Pods a and b.
func runWithImages(t *testing.T, name string, test func(*testing.T, *machine, *imageNode)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "a=a:1", "b=b:1"), lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			test(t, m, addImageNode(m))
		})
	})
}

// onceInPlace calls event during the first health check at which the manifest directory contains an image.
func (m *machine) onceInPlace(name string, event func()) {
	judge := m.judge
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		if event != nil && strings.Contains(m.files(), "="+name) {
			event()
			event = nil
		}
		return judge(ctx, want)
	}
}

func (m *machine) wantFiles(want string) {
	m.t.Helper()
	if got := m.files(); got != want {
		m.t.Errorf("manifests = %q, want %q", got, want)
	}
}

func (m *machine) wantResume(want lifecycle.Outcome) {
	m.t.Helper()
	if outcome, err := m.Resume(m.t.Context()); outcome != want {
		m.t.Fatalf("Resume() = %s, %v; want %s", outcome, err, want)
	}
}

//nolint:errcheck // apply checks the outcome.
func TestRollout_EnsuresImagesBeforeEachWrite(t *testing.T) {
	next := revision("c2", "a=a:2", "b=b:2")
	runWithImages(t, "a collected image is pulled again", func(t *testing.T, m *machine, n *imageNode) {
		m.onceInPlace("a:2", func() { n.collect("b:2") })
		n.contactRegistry = func(context.Context) error {
			m.wantFiles("a.yaml=a:2 b.yaml=b:1")
			if n.pulls < 3 {
				return errors.New("too many requests")
			}
			return nil
		}
		m.apply(next, lifecycle.Confirmed)
		if len(n.missing) > 0 {
			t.Errorf("missing images = %v, want none", n.missing)
		}
	})
	runWithImages(t, "an image that is collected during the pull is pulled again", func(t *testing.T, m *machine, n *imageNode) {
		m.onceInPlace("a:2", func() { n.collect("b:2") })
		n.afterPull = func() {
			if n.pulls < 3 {
				n.collect("b:2")
			}
		}
		m.apply(next, lifecycle.Confirmed)
		if len(n.missing) > 0 {
			t.Errorf("missing images = %v, want none", n.missing)
		}
	})
	runWithImages(t, "the Pod keeps running if every pull is collected", func(t *testing.T, m *machine, n *imageNode) {
		before := m.read("b.yaml").Stamp
		m.onceInPlace("a:2", func() { n.collect("b:2") })
		n.afterPull = func() { n.collect("b:2") }
		m.apply(next, lifecycle.RolledBack)
		if m.read("b.yaml").Stamp != before {
			t.Error("b.yaml was rewritten")
		}
	})
	for _, cause := range []images.Cause{images.CauseAbsent, images.CauseUnverified, images.CausePullAlways} {
		runWithImages(t, "the Pod keeps running without a registry: "+string(cause), func(t *testing.T, m *machine, n *imageNode) {
			before := m.read("b.yaml").Stamp
			m.onceInPlace("a:2", func() { n.missing["b:2"] = cause })
			n.contactRegistry = registryDown
			m.apply(next, lifecycle.RolledBack)
			if m.read("b.yaml").Stamp != before || m.Store.State().Rejection(next.Digest) != nil {
				t.Errorf("b.yaml was rewritten or the revision is blocked: %+v", m.Store.State())
			}
		})
	}
	runWithImages(t, "a resumed change pulls again", func(t *testing.T, m *machine, _ *imageNode) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		m.onceInPlace("a:2", stop)
		m.Apply(ctx, next)
		m.wantFiles("a.yaml=a:2 b.yaml=b:1")
		m.stop()
		m.start()
		n := addImageNode(m)
		n.collect("b:2")
		m.wantResume(lifecycle.Confirmed)
		if n.pulls != 1 {
			t.Errorf("pulls = %d, want 1", n.pulls)
		}
	})
	runWithImages(t, "pullImages: false leaves the pull to the kubelet", func(_ *testing.T, m *machine, n *imageNode) {
		n.leavesPullsToKubelet = true
		m.KubeletPullsImages = true
		m.rebuild()
		n.collect("b:2")
		m.apply(next, lifecycle.Confirmed)
	})
	runWithImages(t, "a drift repair restores a deleted manifest and keeps an edited Pod", func(t *testing.T, m *machine, n *imageNode) {
		if err := os.Remove(filepath.Join(m.dir, "a.yaml")); err != nil {
			t.Fatal(err)
		}
		m.write("b.yaml", pod("b", "b:edited"))
		n.collect("a:1")
		n.contactRegistry = registryDown
		m.onceInPlace("a:1", func() { n.collect("b:1") })
		if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Held || m.Store.State().InProgress != nil {
			t.Errorf("RepairDrift() = %s, %v; want an ended change that waits", outcome, err)
		}
		m.wantFiles("a.yaml=a:1 b.yaml=b:edited")
	})
}

//nolint:errcheck // apply checks the outcome.
func TestRollout_RollsBackWithMissingImages(t *testing.T) {
	bad := revision("c2", "a=a:2", "b=b:bad")
	failAndCollect := func(m *machine, n *imageNode, collected ...string) {
		m.judge = unhealthyWith("b:bad")
		m.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
			if b := set.Of("b.yaml"); b != nil && image(*b) == "b:bad" {
				return map[string]string{"b.yaml": "crashing"}, nil
			}
			return nil, nil
		}
		m.onceInPlace("b:bad", func() {
			for _, name := range collected {
				n.collect(name)
			}
		})
	}
	runWithImages(t, "an unhealthy Pod is restored without a pull", func(t *testing.T, m *machine, n *imageNode) {
		failAndCollect(m, n, "b:1")
		n.contactRegistry = registryHanging
		m.apply(bad, lifecycle.RolledBack)
		if n.pulls > 0 {
			t.Errorf("pulls = %d, want 0", n.pulls)
		}
	})
	runWithImages(t, "a slow pull for a working Pod comes last", func(_ *testing.T, m *machine, n *imageNode) {
		failAndCollect(m, n, "a:1")
		n.contactRegistry = func(ctx context.Context) error {
			if n.pulls == 1 {
				return registryHanging(ctx)
			}
			m.wantFiles("a.yaml=a:2 b.yaml=b:1")
			return nil
		}
		m.apply(bad, lifecycle.RolledBack)
		m.wantFiles("a.yaml=a:1 b.yaml=b:1")
	})
	runWithImages(t, "a working Pod is kept until the registry is back", func(t *testing.T, m *machine, n *imageNode) {
		failAndCollect(m, n, "a:1", "b:1")
		n.contactRegistry = registryHanging
		start := time.Now()
		delay := time.Hour
		m.onceInPlace("b:bad", func() { m.onceInPlace("b:1", func() { delay = time.Since(start) }) })
		err := m.apply(bad, lifecycle.Degraded)
		if !strings.Contains(err.Error(), "is incomplete") || delay > 30*time.Second {
			t.Errorf("b was restored after %s, with the error %v", delay, err)
		}
		time.Sleep(2 * time.Hour)
		m.wantResume(lifecycle.Degraded)
		attempt := m.read("b.yaml").Stamp.Attempt
		m.apply(bad, lifecycle.Degraded)
		m.wantFiles("a.yaml=a:2 b.yaml=b:1")
		if m.read("b.yaml").Stamp.Attempt != attempt {
			t.Error("the bad revision was retried")
		}
		n.contactRegistry = registryUp
		m.wantResume(lifecycle.RolledBack)
		if m.Store.State().Rejection(bad.Digest) == nil {
			t.Error("the bad revision is not blocked")
		}
		m.wantFiles("a.yaml=a:1 b.yaml=b:1")
	})
	runWithImages(t, "pullImages: false does not delay it", func(_ *testing.T, m *machine, n *imageNode) {
		failAndCollect(m, n, "a:1", "b:1")
		n.leavesPullsToKubelet = true
		m.KubeletPullsImages = true
		m.rebuild()
		m.apply(bad, lifecycle.RolledBack)
	})
}

func TestRollout_MaintainImages(t *testing.T) {
	// run gives the test a function that idles for some minutes and returns the distinct messages of the warnings.
	run := func(name string, test func(t *testing.T, m *machine, n *imageNode, idle func(minutes int, eachMinute func()) []string)) {
		runWithImages(t, name, func(t *testing.T, m *machine, n *imageNode) {
			m.NormalPods = func(context.Context, standin.Rule, bool) (standin.Observation, error) {
				return standin.Observation{Active: true}, nil
			}
			m.rebuild()
			m.apply(withDNS(t, "c2", "dns:1", standsIn), lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
			test(t, m, n, func(minutes int, eachMinute func()) (messages []string) {
				for range minutes {
					if eachMinute != nil {
						eachMinute()
					}
					m.MaintainImages(t.Context(), m.options().Caller)
					var current string
					for _, warning := range m.Rollout.Images().Warnings() {
						current += warning.Message
					}
					if len(messages) == 0 || messages[len(messages)-1] != current {
						messages = append(messages, current)
					}
					time.Sleep(time.Minute)
				}
				return messages
			})
		})
	}
	// wantMessages checks a sequence of warnings. An empty part stands for no warning.
	wantMessages := func(t *testing.T, got []string, parts ...string) {
		t.Helper()
		if len(got) != len(parts) {
			t.Fatalf("warnings = %q, want %q", got, parts)
		}
		for i, part := range parts {
			if !strings.Contains(got[i], part) || (part == "") != (got[i] == "") {
				t.Errorf("warnings = %q, want %q", got, parts)
			}
		}
	}
	run("an idle node is cheap and silent", func(t *testing.T, _ *machine, n *imageNode, idle func(int, func()) []string) {
		n.lookups = 0
		n.missing["o:1"] = images.CausePullAlways
		wantMessages(t, idle(60, nil), "")
		if n.pulls != 0 || n.lookups != 24 {
			t.Errorf("%d pulls and %d lookups in an hour, want 0 and 24", n.pulls, n.lookups)
		}
	})
	run("a collected image is restored, also on a held node", func(t *testing.T, m *machine, n *imageNode, idle func(int, func()) []string) {
		m.hold(holdNode)
		n.collect("dns:1")
		wantMessages(t, idle(60, nil), "")
		if n.pulls != 1 {
			t.Errorf("pulls = %d, want 1", n.pulls)
		}
	})
	run("imageMaximumGCAge causes one warning and few pulls", func(t *testing.T, _ *machine, n *imageNode, idle func(int, func()) []string) {
		wantMessages(t, idle(6*60, func() { n.collect("dns:1") }), "", "imageMaximumGCAge")
		if n.pulls > 10 {
			t.Errorf("%d pulls in six hours, want at most 10", n.pulls)
		}
		wantMessages(t, idle(90, nil), "imageMaximumGCAge", "")
	})
	run("a failed pull is reported until it succeeds", func(t *testing.T, _ *machine, n *imageNode, idle func(int, func()) []string) {
		n.collect("dns:1")
		n.contactRegistry = registryDown
		wantMessages(t, idle(30, nil), "cannot be pulled")
		n.contactRegistry = registryUp
		wantMessages(t, idle(60, nil), "cannot be pulled", "")
	})
	run("pullImages: false is reported until the image is loaded", func(t *testing.T, _ *machine, n *imageNode, idle func(int, func()) []string) {
		n.collect("dns:1")
		n.leavesPullsToKubelet = true
		wantMessages(t, idle(30, nil), "runtime.pullImages is false")
		clear(n.missing)
		wantMessages(t, idle(30, nil), "")
	})
	for _, test := range []struct {
		image string
		cause images.Cause
		want  string
	}{
		{"dns:1", images.CauseUnverified, "pull records"},
		{"o:1", images.CauseUnverified, "restored by a rollback"},
		{"o:1", images.CauseAbsent, "restored by a rollback"},
	} {
		run(test.image+" is only reported: "+string(test.cause), func(t *testing.T, _ *machine, n *imageNode, idle func(int, func()) []string) {
			n.missing[test.image] = test.cause
			wantMessages(t, idle(30, nil), test.want)
			if n.pulls != 0 {
				t.Errorf("pulls = %d, want 0", n.pulls)
			}
		})
	}
}

//nolint:errcheck // apply checks the outcome.
func TestRollout_KeepsPodWhoseSuccessorLacksImages(t *testing.T) {
	// withPortOwner returns a revision with the Pod a, and with a Pod that uses a host port.
	withPortOwner := func(t *testing.T, commit, a, name string) state.Revision {
		next := revision(commit, "a="+a)
		text := pod(name, name+":1") + "    ports: [{containerPort: 53, hostPort: 53}]\n"
		next.Manifests = append(next.Manifests, manifestOf(t, name+".yaml", text))
		next.Digest = next.Manifests.Digest()
		return next
	}
	runWithImages(t, "in a change", func(t *testing.T, m *machine, n *imageNode) {
		m.apply(withPortOwner(t, "c2", "a:1", "old"), lifecycle.Confirmed)
		before := m.read("old.yaml").Stamp
		n.contactRegistry = registryDown
		m.CheckCurrent = func(context.Context, state.Revision) error { // This is called after the preflight pull.
			n.collect("new:1")
			return nil
		}
		m.apply(withPortOwner(t, "c3", "a:1", "new"), lifecycle.RolledBack)
		if m.read("old.yaml").Stamp != before {
			t.Error("old.yaml was removed and restored")
		}
	})
	runWithImages(t, "in a rollback", func(t *testing.T, m *machine, n *imageNode) {
		m.apply(withPortOwner(t, "c2", "a:1", "old"), lifecycle.Confirmed)
		n.contactRegistry = registryDown
		m.judge = func(_ context.Context, want health.DesiredState) error {
			if want.IsComplete && want.Running.Of("new.yaml") != nil {
				n.collect("old:1")
				return &health.UnhealthyError{Reason: "a is unhealthy"}
			}
			return nil
		}
		m.apply(withPortOwner(t, "c3", "a:2", "new"), lifecycle.Degraded)
		m.wantFiles("a.yaml=a:1 new.yaml=new:1")
		n.contactRegistry = registryUp
		m.wantResume(lifecycle.RolledBack)
		m.wantFiles("a.yaml=a:1 old.yaml=old:1")
	})
}
