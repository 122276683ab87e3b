//go:build e2e

package singlenode

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/node"
)

// sweepFile pins the verdict on each drop, and says why a drop may pass.
const sweepFile = "testdata/sweep.txt"

// passes is the verdict on a drop that nothing stops.
const passes = "passes"

// drop removes one flag, or one mount with its volume, from one of kubeadm's Pods.
type drop struct{ pod, flag, mount string }

func (d drop) String() string { return d.pod + " " + d.flag + d.mount }

func (d drop) apply(pod *corev1.Pod, c *corev1.Container) {
	if d.flag != "" {
		c.Command = withoutFlag(c.Command, d.flag)
		return
	}
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == d.mount })
	pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == d.mount })
}

// TestSweep_DropsEachFlagAndMount finds the mistakes that no list of ours names. The node only plans, so nothing changes.
func TestSweep_DropsEachFlagAndMount(t *testing.T) {
	pinned := readPinnedDrops(t)
	r, s := newStage(t, node.Options{Name: "sweep"})
	s.goodCommit = r.pushed("Adopt the node")
	r.start()
	r.until(5*time.Minute, "the node is adopted", func() bool { return r.confirmed(s.goodCommit) })
	r.stop()
	for _, d := range listDrops(r) {
		r.sub(d.String(), func(r *rig) {
			s.reset(r)
			r.editPod(d.pod, d.apply)
			r.pushed("Drop " + d.String())
			got := askNode(r)
			r.Logf("%s | %s", d, got)
			if want := pinned[d.String()]; got != want { // A failure of the subtest would end the sweep.
				t.Errorf("%s: the verdict is %q, but %s has %q", d, got, sweepFile, want)
			}
		})
	}
}

// readPinnedDrops returns the verdicts in sweepFile. A drop that passes must be harmless, or be a gap that the manual names.
func readPinnedDrops(t *testing.T) map[string]string {
	t.Helper()
	data, err := os.ReadFile(sweepFile)
	if err != nil {
		t.Fatal(err)
	}
	gaps := manual.Section(t, "docs/special-cases.md", "What a rehearsal cannot test")
	pinned := map[string]string{}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, rest, _ := strings.Cut(line, " | ")
		verdict, reason, _ := strings.Cut(rest, " | ")
		gap, isGap := strings.CutPrefix(reason, "gap: ")
		isExplained := strings.HasPrefix(reason, "harmless: ") || (isGap && strings.Contains(gaps, gap))
		if isExplained != (verdict == passes) {
			t.Errorf("%s: a drop needs a reason if and only if it passes, and a gap must quote the manual: %s", sweepFile, line)
		}
		pinned[name] = verdict
	}
	return pinned
}

func listDrops(r *rig) (drops []drop) {
	for _, pod := range []string{"etcd", apiServerPod, managerPod, schedulerPod} {
		r.editPod(pod, func(_ *corev1.Pod, c *corev1.Container) {
			for _, argument := range c.Command[1:] {
				flag, _, _ := strings.Cut(argument, "=")
				drops = append(drops, drop{pod: pod, flag: flag})
			}
			for _, mount := range c.VolumeMounts {
				drops = append(drops, drop{pod: pod, mount: mount.Name})
			}
		})
	}
	return drops
}

// askNode returns the first thing that would stop the newest commit: the guards, a check of the rehearsal, or a wait.
func askNode(r *rig) string {
	var plan struct {
		Rules     []string
		Outcome   string
		Error     string
		Rehearsal []rehearsedPod
	}
	for _, arguments := range [][]string{{"plan", "-o", "json"}, {"plan", "--rehearse", "-o", "json"}} {
		code, out := r.perch(arguments...)
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&plan); err != nil {
			r.tl.Add("test   perch %s exited with %d: %s", arguments, code, out)
			return "invalid"
		}
		if len(plan.Rules) > 0 {
			return "guard " + plan.Rules[0]
		}
	}
	r.tl.Add("test   %+v", plan)
	for _, pod := range plan.Rehearsal {
		if i := slices.IndexFunc(pod.Checks, func(c rehearsedCheck) bool { return c.Verdict == "Failed" }); i >= 0 {
			return "check " + pod.Checks[i].Name
		}
		if pod.Verdict == "Failed" {
			return "does not start"
		}
	}
	if plan.Outcome != "" {
		return plan.Outcome + ": " + plan.Error
	}
	for _, pod := range plan.Rehearsal {
		if pod.Verdict != "Passed" {
			return "inconclusive"
		}
	}
	return passes
}
