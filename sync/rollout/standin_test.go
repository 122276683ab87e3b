package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// dns is a Pod that a node runs as a static one, or has a stand-in for.
func dns(image string, annotations string) string {
	return "apiVersion: v1\nkind: Pod\nmetadata:\n  name: dns\n  namespace: kube-system\n  labels: {app: dns}\n" + annotations +
		"spec: {containers: [{name: c, image: \"" + image + "\"}]}\n"
}

const (
	standsIn      = "  annotations: {perch/stands-in-for: app=dns}\n"
	standsInReady = "  annotations: {perch/stands-in-for: app=dns, perch/stands-in-until: ready}\n"
)

// standsInFor gives a machine on which a test decides what there is of the regular Pods.
func standsInFor(t *testing.T) (*machine, *standin.Observation) {
	m, facts := newMachine(t), &standin.Observation{}
	m.NormalPods = func(context.Context, standin.Rule, bool) (standin.Observation, error) { return *facts, nil }
	m.rebuild()
	return m, facts
}

func manifestOf(t *testing.T, file, text string) render.Manifest {
	t.Helper()
	m, err := render.Parse(file, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// withDNS gives a revision with a Pod that runs always, and with this one.
func withDNS(t *testing.T, commit, image, annotations string) state.Revision {
	t.Helper()
	next := revision(commit, "other=o:1")
	next.Manifests = append(next.Manifests, manifestOf(t, "dns.yaml", dns(image, annotations)))
	next.Manifests.Sort()
	next.Digest = next.Manifests.Digest()
	return next
}

func TestAStandInIsReadyAndNotInPlace(t *testing.T) {
	m, _ := standsInFor(t)
	var pulled, judged []string
	m.Images = func(_ context.Context, set render.Manifests) error {
		for _, manifest := range set {
			pulled = append(pulled, image(manifest))
		}
		return nil
	}
	m.judge = func(_ context.Context, want health.DesiredState) error {
		for _, manifest := range want.Running {
			judged = append(judged, manifest.Name)
		}
		return nil
	}
	next := withDNS(t, "c1", "dns:1", standsIn)
	m.apply(next, lifecycle.Confirmed)
	if got := m.files(); got != "other.yaml=o:1" || strings.Join(pulled, " ") != "o:1 dns:1" || slices.Contains(judged, "dns") {
		t.Errorf("in place %s, pulled %v, judged %v", got, pulled, judged)
	}
	m.apply(next, lifecycle.Unchanged)
	if drift, err := m.DetectDrift(t.Context()); err != nil || len(drift.Changes) > 0 {
		t.Errorf("drift %v, %v", drift, err)
	}
	pulled = nil
	m.apply(withDNS(t, "c2", "dns:2", standsIn), lifecycle.Confirmed)
	if got := m.files(); got != "other.yaml=o:1" || strings.Join(pulled, " ") != "dns:2" {
		t.Errorf("in place %s, pulled %v", got, pulled)
	}
}

// While it rests no Pod mounts its files, and somebody may have removed them.
func TestAStandInStartsWithItsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, facts := standsInFor(t)
		root := t.TempDir()
		m.Volumes = volumes.New(root)
		m.rebuild()
		folder := configmap.Directory{Files: []configmap.File{{Path: "Corefile", Mode: 0o644, Data: []byte(".:53 {}")}}}
		file := filepath.Join(root, folder.Digest(), "Corefile")
		next := withDNS(t, "c1", "dns:1", fmt.Sprintf("  annotations: {perch/stands-in-for: app=dns, %s: %q}\n# %s\n", configmap.Annotation, folder.Digest(), folder.Path()))
		next.Manifests[0].Volumes = []configmap.Directory{folder}
		m.apply(next, lifecycle.Confirmed)
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
		if err := os.RemoveAll(filepath.Dir(file)); err != nil {
			t.Fatal(err)
		}
		facts.APIServerDown = true
		for range 3 {
			m.look("other.yaml=o:1")
		}
		m.look("dns.yaml=dns:1 other.yaml=o:1")
		if text, err := os.ReadFile(file); string(text) != ".:53 {}" {
			t.Errorf("it reads %q, %v", text, err)
		}
	})
}

// look lets twenty seconds pass, and takes one look.
func (m *machine) look(want string) []state.StandIn {
	m.t.Helper()
	time.Sleep(20 * time.Second)
	now := m.StandIns().Sync(m.t.Context())
	if got := m.files(); got != want {
		m.t.Errorf("in place %s, want %s", got, want)
	}
	return now
}

// A change has come to its end, which the full disk does not let perch record. Then the API server goes.
func TestAStandInDoesNotWaitForAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, facts := standsInFor(t)
		m.apply(withDNS(t, "c1", "dns:1", standsIn), lifecycle.Confirmed)
		defer func() { durable.FaultHook = nil }()
		m.judge = func(context.Context, health.DesiredState) error {
			durable.FaultHook = func(path string) error {
				if strings.HasPrefix(path, m.state) {
					return syscall.ENOSPC
				}
				return nil
			}
			return nil
		}
		next := withDNS(t, "c2", "dns:1", standsIn)
		next.Manifests[1] = manifestOf(t, "other.yaml", pod("other", "o:2"))
		next.Digest = next.Manifests.Digest()
		m.apply(next, lifecycle.Interrupted)
		facts.APIServerDown = true
		for range 3 {
			m.look("other.yaml=o:2")
		}
		m.look("dns.yaml=dns:1 other.yaml=o:2")
	})
}

func TestAStandInRunsWhileTheNormalPodCannot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rests, runs = "other.yaml=o:1", "dns.yaml=dns:1 other.yaml=o:1"
		m, facts := standsInFor(t)
		next := withDNS(t, "c1", "dns:1", standsIn)
		m.apply(next, lifecycle.Confirmed)
		facts.Active = true
		m.look(rests)
		*facts = standin.Observation{APIServerDown: true}
		m.stop()
		m.start() // the machine boots, and neither Git nor an API server is there
		m.NormalPods = func(context.Context, standin.Rule, bool) (standin.Observation, error) { return *facts, nil }
		m.rebuild()
		m.look(rests)
		m.look(rests)
		m.look(rests)
		if now := m.look(runs); len(now) != 1 || now[0] != (state.StandIn{Pod: "kube-system/dns", Selector: "app=dns", Running: true}) {
			t.Errorf("%+v", now)
		}
		first := m.read("dns.yaml").Stamp.Attempt
		if drift, err := m.DetectDrift(t.Context()); err != nil || len(drift.Changes) > 0 || len(drift.Unmanaged) > 0 {
			t.Errorf("drift %v, %v", drift, err)
		}
		m.apply(next, lifecycle.Unchanged)
		facts.APIServerDown = false // what answers may be the stand-in
		m.look(runs)
		facts.Active = true
		m.look(rests)
		*facts = standin.Observation{APIServerDown: true}
		for _, want := range []string{rests, rests, rests, runs} {
			m.look(want)
		}
		if second := m.read("dns.yaml").Stamp.Attempt; second <= first {
			t.Errorf("attempt %d after %d: the kubelet would know the Pod's UID", second, first)
		}
		m.apply(withDNS(t, "c2", "dns:2", standsIn), lifecycle.Confirmed) // it is mended while it runs
		m.look("dns.yaml=dns:2 other.yaml=o:1")
		m.apply(revision("c3", "other=o:1"), lifecycle.Confirmed)
		if now := m.look(rests); len(now) != 0 {
			t.Errorf("%+v", now)
		}
	})
}

func TestAStaticPodBecomesAStandInAndBack(t *testing.T) {
	for _, c := range []struct {
		name, annotations string
		missing, there    standin.Observation
		backBeside        bool // it need not wait until the regular Pod is gone
	}{
		{"one that excludes the regular Pod", standsIn, standin.Observation{}, standin.Observation{Active: true}, false},
		{"one that can run beside it", standsInReady, standin.Observation{Active: true}, standin.Observation{Active: true, Ready: true}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, facts := standsInFor(t)
			static, standIn := withDNS(t, "c1", "dns:1", ""), withDNS(t, "c2", "dns:1", c.annotations)
			m.apply(static, lifecycle.Confirmed)
			before := m.read("dns.yaml").Stamp
			*facts = c.missing
			var no *rollout.PreflightError
			if err := m.apply(standIn, lifecycle.Held); !errors.As(err, &no) || no.Check != lifecycle.CheckStandIn || no.RetryAt.IsZero() || m.read("dns.yaml").Stamp != before {
				t.Errorf("it did not wait, or something has happened: %v", err)
			}
			*facts = c.there
			m.apply(standIn, lifecycle.Confirmed)
			if got := m.files(); got != "other.yaml=o:1" {
				t.Error(got)
			}
			if !c.backBeside {
				m.apply(static, lifecycle.Held)
				*facts = standin.Observation{}
			}
			m.apply(static, lifecycle.Confirmed)
			if got := m.files(); got != "dns.yaml=dns:1 other.yaml=o:1" {
				t.Error(got)
			}
		})
	}
}

// The stand-in may have another name than the static Pod: its labels say which one it is for.
func TestAStaticPodWaitsForTheNormalOneWhateverItsStandInIsCalled(t *testing.T) {
	m, facts := standsInFor(t)
	m.apply(withDNS(t, "c1", "dns:1", ""), lifecycle.Confirmed)
	next := revision("c2", "other=o:1")
	next.Manifests = append(next.Manifests, manifestOf(t, "dns-standin.yaml", strings.Replace(dns("dns:1", standsIn), "name: dns\n", "name: dns-standin\n", 1)))
	next.Manifests.Sort()
	next.Digest = next.Manifests.Digest()
	m.apply(next, lifecycle.Held)
	facts.Active = true
	m.apply(next, lifecycle.Confirmed)
	if got := m.files(); got != "other.yaml=o:1" {
		t.Error(got)
	}
}

// Nobody knows at that moment whether the regular Pod is there.
func TestOnTheWayBackAStandInServesUntilTheNextLook(t *testing.T) {
	m, facts := standsInFor(t)
	m.apply(withDNS(t, "c1", "dns:1", standsIn), lifecycle.Confirmed)
	m.judge = unhealthyWith("dns:bad")
	m.apply(withDNS(t, "c2", "dns:bad", ""), lifecycle.RolledBack)
	if got := m.files(); got != "dns.yaml=dns:1 other.yaml=o:1" {
		t.Error(got)
	}
	facts.Active = true
	m.StandIns().Sync(t.Context())
	if got := m.files(); got != "other.yaml=o:1" {
		t.Error(got)
	}
}

func TestWhatPerchHasOnlyFoundIsNoStandInAtOnce(t *testing.T) {
	m, facts := standsInFor(t)
	facts.Active = true
	m.write("dns.yaml", dns("dns:1", ""))
	if err := m.apply(withDNS(t, "c1", "dns:1", standsIn), lifecycle.Refused); !strings.Contains(err.Error(), "does not manage that Pod yet") {
		t.Error(err)
	}
	m.apply(withDNS(t, "c2", "dns:1", ""), lifecycle.Confirmed)
	m.apply(withDNS(t, "c3", "dns:1", standsIn), lifecycle.Confirmed)
}

func TestWhereNobodyLooksThereAreNoStandIns(t *testing.T) {
	m := newMachine(t)
	if err := m.apply(withDNS(t, "c1", "dns:1", standsIn), lifecycle.Refused); !strings.Contains(err.Error(), "health.mode") {
		t.Error(err)
	}
}

// He may have stopped the API server himself. One who has rolled the node back has not.
func TestNoStandInStartsWhereAnOperatorWorksByHand(t *testing.T) {
	for _, c := range []struct {
		name  string
		holds state.Holds
		runs  bool
	}{
		{"the node is held", state.Holds{Node: &state.Hold{}}, false},
		{"the Pod is held", state.Holds{Pods: map[string]state.Hold{"kube-system/dns": {}}}, false},
		{"the node was restored", state.Holds{Node: &state.Hold{KeepsStandIns: true}}, true},
		{"the node was rolled back", state.Holds{Node: &state.Hold{Revision: "x"}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, facts := standsInFor(t)
				m.apply(withDNS(t, "c1", "dns:1", standsIn), lifecycle.Confirmed)
				m.hold(func(holds *state.Holds) { *holds = c.holds })
				facts.APIServerDown = true
				for range 5 {
					time.Sleep(20 * time.Second)
					m.StandIns().Sync(t.Context())
				}
				if runs := strings.Contains(m.files(), "dns"); runs != c.runs {
					t.Errorf("in place: %s", m.files())
				}
			})
		})
	}
}

// Whenever one takes over from the other, both run for some seconds.
func TestAStandInAndTheNormalPodDoNotWriteToOneFolder(t *testing.T) {
	m, facts := standsInFor(t)
	next := revision("c1", "other=o:1")
	text := strings.NewReplacer(`image: "dns:1"`, `image: "dns:1", volumeMounts: [{name: v, mountPath: /d}]`, "spec: {", "spec: {volumes: [{name: v, hostPath: {path: /var/lib/dns}}], ").Replace(dns("dns:1", standsIn))
	next.Manifests = append(next.Manifests, manifestOf(t, "dns.yaml", text))
	next.Manifests.Sort()
	next.Digest = next.Manifests.Digest()
	facts.Active, facts.SharedDir = true, "/var/lib/dns"
	if err := m.apply(next, lifecycle.Refused); !strings.Contains(err.Error(), "writes to /var/lib/dns") {
		t.Error(err)
	}
	facts.SharedDir = ""
	m.apply(next, lifecycle.Confirmed)
	facts.SharedDir = "/var/lib/dns" // the regular Pod has changed
	if now := m.StandIns().Sync(t.Context()); len(now) != 1 || !strings.Contains(now[0].Problem, "writes to /var/lib/dns") {
		t.Errorf("%+v", now)
	}
}

// A new process ends what another one has begun, wherever that was stopped, and a bad revision brings the static Pod back.
func TestAStopOnTheWayToAStandInIsFinishedByTheNextStart(t *testing.T) {
	for _, image := range []string{"o:2", "o:bad"} {
		for stopAt := 1; ; stopAt++ {
			m, _ := standsInFor(t)
			there := func(context.Context, standin.Rule, bool) (standin.Observation, error) {
				return standin.Observation{Active: true}, nil
			}
			m.NormalPods = there
			m.rebuild()
			m.apply(withDNS(t, "c1", "dns:1", ""), lifecycle.Confirmed)
			next := revision("c2", "other="+image)
			next.Manifests = append(next.Manifests, manifestOf(t, "dns.yaml", dns("dns:1", standsIn)))
			next.Manifests.Sort()
			next.Digest = next.Manifests.Digest()
			ctx, cancel := context.WithCancel(t.Context())
			looks := 0
			m.judge = func(ctx context.Context, want health.DesiredState) error {
				if looks++; looks == stopAt {
					cancel()
					return context.Cause(ctx)
				}
				return unhealthyWith("o:bad")(ctx, want)
			}
			m.Apply(ctx, next) //nolint:errcheck // it is stopped
			cancel()
			if looks < stopAt {
				break // the whole change needed fewer looks
			}
			m.stop()
			m.start()
			m.NormalPods, m.judge = there, unhealthyWith("o:bad")
			m.rebuild()
			wantOutcome, wantFiles := lifecycle.Confirmed, "other.yaml=o:2"
			if image == "o:bad" {
				wantOutcome, wantFiles = lifecycle.RolledBack, "dns.yaml=dns:1 other.yaml=o:1"
			}
			if outcome, err := m.Resume(t.Context()); outcome != wantOutcome || m.files() != wantFiles {
				t.Fatalf("%s, stopped at look %d: %s, %v; in place %s", image, stopAt, outcome, err, m.files())
			}
		}
	}
}
