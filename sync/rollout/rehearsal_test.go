package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	kubeletclient "github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// rehearsingMachine is a machine whose temporary Pods run on a fake kubelet.
type rehearsingMachine struct {
	*machine
	runtime *fakes.Kubelet
}

// pollingKubelet rereads the manifest directory whenever a rehearsal polls.
type pollingKubelet struct{ *fakes.Kubelet }

func (k pollingKubelet) ExitedContainers(ctx context.Context, manifest render.Manifest) (map[string]kubeletclient.Exit, error) {
	k.NotifyChange()
	return k.Kubelet.ExitedContainers(ctx, manifest)
}

// testWithRehearsals runs a test in virtual time, on a machine that has confirmed the revision checkedWeb("c1", "").
func testWithRehearsals(t *testing.T, test func(*testing.T, rehearsingMachine)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := rehearsingMachine{machine: newMachine(t)}
		m.runtime = fakes.NewKubelet(m.dir)
		m.Rehearser = &rehearsal.Rehearser{Runner: temppod.Runner{
			Dir:        m.Dir,
			Node:       pollingKubelet{m.runtime},
			Host:       m.runtime,
			Log:        m.Log,
			MaxPods:    fakes.MaxPods,
			VolumesDir: filepath.Join(t.TempDir(), "volumes"),
			Heartbeat:  func() {},
		}}
		m.rebuild()
		m.mustApply(checkedWeb(t, "c1", ""), lifecycle.Confirmed)
		test(t, m)
	})
}

func (m rehearsingMachine) mustApply(next state.Revision, want lifecycle.Outcome) {
	m.t.Helper()
	m.apply(next, want) //nolint:errcheck // The outcome is checked.
}

// requireRehearsals checks the number of temporary Pods since the last call.
func (m rehearsingMachine) requireRehearsals(want int) {
	m.t.Helper()
	if got := m.runtime.TakeTemporaryPods(); len(got) != want {
		m.t.Fatalf("temporary Pods = %v, want %d", got, want)
	}
}

// checkedWeb returns a revision with one Pod that has a check command and mounts a host path.
func checkedWeb(t *testing.T, commit, behavior string) state.Revision {
	t.Helper()
	text := strings.Replace(pod("web", "web:"+commit), "  labels:", "  annotations: {perch/check-command: web -t}\n  labels:", 1)
	text += fmt.Sprintf("    env: [{name: %s, value: %q}]\n", fakes.BehaviorVariable, behavior)
	text += "    volumeMounts: [{name: keys, mountPath: /keys}]\n  volumes: [{name: keys, hostPath: {path: /etc/web}}]\n"
	manifest, err := render.Parse("web.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	next := revision(commit)
	next.Manifests = render.Manifests{manifest}
	next.Digest = next.Manifests.Digest()
	next.ContentID = "0123456789" + commit
	return next
}

// parsePrintedOverride returns the overrides of a fleet file to which the end of a refusal was appended.
func parsePrintedOverride(t *testing.T, refusal error) []nodeselect.Override {
	t.Helper()
	_, printed, _ := strings.Cut(refusal.Error(), "(merge it with any existing overrides):\n")
	fleet, err := nodeselect.Parse([]byte("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n" + printed))
	if err != nil {
		t.Fatal(err)
	}
	return fleet.Overrides
}

func TestRollout_RefusesARevisionThatFailsItsRehearsal(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		next := checkedWeb(t, "c2", fakes.BehaviorBadFile)
		want := "revision " + next.Short() + " of commit c2 was refused, and nothing was changed: " +
			"Pod kube-system/web failed its rehearsal: `web -t` exited with code 1 (`perch status` on the node shows its output)\n" +
			"push a fix, or run `perch retry` if the cause was on this node\n" +
			"to skip the rehearsal, add the following to the fleet file perch.yaml (merge it with any existing overrides):\n" +
			"overrides:\n- guard: Rehearsal\n  of: \"rehearsal for content 0123456789c2\""
		for range 2 {
			if err := m.apply(next, lifecycle.Refused); err.Error() != want {
				t.Errorf("refusal = %q, want %q", err, want)
			}
		}
		m.requireRehearsals(1)
		if got := m.files(); got != "web.yaml=web:c1" {
			t.Errorf("manifests = %s, want only the old one", got)
		}
		if rejection := m.Store.State().Rejection(next.Digest); !strings.Contains(rejection.Output, fakes.QuoteMount("/keys")) {
			t.Errorf("rejection = %+v, want the program's output", rejection)
		}

		if _, err := m.Retry([]string{next.Digest}); err != nil {
			t.Fatal(err)
		}
		m.mustApply(next, lifecycle.Refused)
		m.requireRehearsals(1)
	})
}

func TestRollout_SkipsTheRehearsalWithThePrintedOverride(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		next := checkedWeb(t, "c2", fakes.BehaviorFalseAlarm)
		next.Overrides = parsePrintedOverride(t, m.apply(next, lifecycle.Refused))
		m.requireRehearsals(1)
		if len(next.Overrides) != 1 || next.Overrides[0].Guard != "Rehearsal" {
			t.Fatalf("overrides = %v, want that of the rule Rehearsal", next.Overrides)
		}

		if preview, err := m.Preview(t.Context(), next, m.LeaveDrift); err != nil || preview.Outcome != "" || len(preview.Warnings) > 0 {
			t.Errorf("preview = %+v, %v; want no objection and no warning", preview, err)
		}
		m.mustApply(next, lifecycle.Confirmed)
		m.requireRehearsals(0)
		if blocked := m.Store.State().Rejected; len(blocked) > 0 {
			t.Errorf("blocked = %v, want none", blocked)
		}

		later := checkedWeb(t, "c3", fakes.BehaviorFalseAlarm)
		later.Overrides = next.Overrides
		m.mustApply(later, lifecycle.Refused)
	})
}

func TestRollout_WarnsAboutAnInconclusiveRehearsal(t *testing.T) {
	for impairment, reason := range map[fakes.Impairment]string{
		fakes.Full:         "the node is full: it runs 110 of at most 110 Pods",
		fakes.Initializing: "no result after 30s: `web -t` has not started or not finished",
	} {
		t.Run(reason, func(t *testing.T) {
			testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
				m.runtime.Impair(impairment, time.Hour)
				next := checkedWeb(t, "c2", fakes.BehaviorFalseAlarm)
				m.mustApply(next, lifecycle.Confirmed)
				want := []state.Warning{{
					Kind:          state.WarningRehearsal,
					Message:       "the rehearsal of Pod kube-system/web was inconclusive: in revision " + next.Short() + ", " + reason,
					PublicMessage: "the rehearsal of Pod kube-system/web was inconclusive",
				}}
				if got := m.Warnings(t.Context(), next); !slices.Equal(got, want) {
					t.Errorf("warnings = %v, want %v", got, want)
				}
				time.Sleep(2 * time.Hour)
				if got := m.Warnings(t.Context(), next); len(got) > 0 {
					t.Errorf("warnings after two hours = %v, want none", got)
				}
			})
		})
	}
}

func TestRollout_BlamesOnlyBadArgumentsIfTheCurrentPodIsUnhealthy(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		withScheduler := func(next state.Revision, behavior string) state.Revision {
			text := pod("kube-scheduler", "kube-scheduler:"+next.Commit) + "    command: [kube-scheduler]\n" +
				fmt.Sprintf("    env: [{name: %s, value: %q}]\n", fakes.BehaviorVariable, behavior)
			manifest, err := render.Parse("kube-scheduler.yaml", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			next.Manifests = append(render.Manifests{manifest}, next.Manifests...)
			next.Digest = next.Manifests.Digest()
			return next
		}
		m.mustApply(withScheduler(checkedWeb(t, "c2", ""), ""), lifecycle.Confirmed)
		m.unhealthyImages("web:c2", "kube-scheduler:c2")

		preview, err := m.Rehearse(t.Context(), withScheduler(checkedWeb(t, "c3", fakes.BehaviorBadFile), ""))
		results := preview.Results
		if err != nil || len(results) != 2 || results[0].Verdict != temppod.Inconclusive || results[1].Verdict != temppod.Passed {
			t.Errorf("Rehearse() = %+v, %v; want an inconclusive check command and a passed scheduler", results, err)
		}
		m.mustApply(withScheduler(checkedWeb(t, "c4", fakes.BehaviorBadFile), fakes.BehaviorBadFlag), lifecycle.Refused)
	})
}

func TestRollout_RehearsesOnDemandWithoutRecording(t *testing.T) {
	for behavior, want := range map[string]temppod.Verdict{"": temppod.Passed, fakes.BehaviorBadFlag: temppod.Failed} {
		t.Run(string(want), func(t *testing.T) {
			testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
				m.SkipRehearsals = true
				m.rebuild()
				m.holdNode()
				before := readTree(t, m.state)
				preview, err := m.Rehearse(t.Context(), opensIn(t, 5, checkedWeb(t, "c2", behavior)))
				results := preview.Results
				if err != nil || len(results) != 1 || results[0].Verdict != want {
					t.Errorf("Rehearse() = %+v, %v; want %s", results, err, want)
				}
				if after := readTree(t, m.state); !reflect.DeepEqual(before, after) {
					t.Errorf("the state directory changed from %v to %v", before, after)
				}
				if got := m.files(); got != "web.yaml=web:c1" {
					t.Errorf("manifests = %s, want only the old one", got)
				}
			})
		})
	}
}

func (m rehearsingMachine) holdNode() {
	m.t.Helper()
	if err := state.UpdateHolds(m.state, func(h *state.Holds) { h.Node = &state.Hold{Since: time.Now()} }); err != nil {
		m.t.Fatal(err)
	}
}

// readTree returns the content of all files below a directory, by path.
func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestRollout_DoesNotRehearseAfterAHoldDuringTheLastPoll(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		m.CheckCurrent = func(context.Context, state.Revision) error {
			m.holdNode()
			return nil
		}
		err := m.apply(checkedWeb(t, "c2", ""), lifecycle.Held)
		if objection, ok := errors.AsType[*rollout.PreflightError](err); !ok || objection.Check != lifecycle.CheckHold {
			t.Errorf("error = %v, want a hold", err)
		}
		m.requireRehearsals(0)
	})
}

func TestRollout_AsksTheFleetAgainAfterASlowPoll(t *testing.T) {
	// The first poll precedes the rehearsal, and the second one the change.
	for name, slowPoll := range map[string]int{"before the rehearsal": 1, "before the change": 2} {
		t.Run(name, func(t *testing.T) {
			testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
				fleet := m.among()
				polls := 0
				m.CheckCurrent = func(context.Context, state.Revision) error {
					if polls++; polls == slowPoll {
						time.Sleep(20 * time.Second)
						fleet.answer = errors.New("another node has blocked the commit")
					}
					return nil
				}
				m.mustApply(checkedWeb(t, "c2", ""), lifecycle.Refused)
				m.requireRehearsals(slowPoll - 1)
			})
		})
	}
}

func TestRollout_DoesNotSkipARehearsalDuringAShutdown(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		next := checkedWeb(t, "c2", fakes.BehaviorBadFile)
		// The shutdown starts after the first check of the kubelet.
		m.answers = func(ctx context.Context) error {
			defer m.runtime.Shutdown()
			return m.runtime.CheckReachable(ctx, nil)
		}
		if err := m.apply(next, lifecycle.Refused); !strings.Contains(err.Error(), "the node is shutting down") {
			t.Errorf("got error %v, want one about the shutdown", err)
		}
		stored := m.Store.State()
		isRehearsed := stored.Rehearsal != nil && stored.Rehearsal.Digest == next.Digest
		if isRehearsed || stored.Rejection(next.Digest) != nil {
			t.Errorf("the revision is blocked, or counts as rehearsed: %+v", stored)
		}
	})
}
