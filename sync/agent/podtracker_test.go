package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// playPods observes an API server and a scheduler every 15 seconds. A script has one character for each observation of its
// Pod: "." is ready, "u" is unready, "c" is ready after a crash, and "b" is unready in a new sandbox, as after a boot. "o" is
// ready after running out of memory, "p" has a pending probe, and "P" has one after a crash. It returns one character for each observation of the scheduler: "." if it is not failing, "F" if it is, and "R" if that
// failure may also count against a revision.
func playPods(t *testing.T, server, scheduler string) string {
	t.Helper()
	confirmedAt := time.Unix(1_700_000_000, 0)
	var installed render.Manifests
	var observations []health.PodObservation
	for _, name := range []string{"kube-apiserver", "kube-scheduler"} {
		text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec: {containers: [{name: c, image: i, command: [%[1]s]}]}\n", name)
		manifest, err := render.Parse(name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		installed = append(installed, manifest)
		observations = append(observations, health.PodObservation{Manifest: manifest, StartedAt: confirmedAt.Add(-time.Minute), Restarts: 7})
	}
	var tracker podTracker
	var failing []state.FailingPod
	var result strings.Builder
	for step := range len(scheduler) {
		now := confirmedAt.Add(time.Duration(step) * podCheckInterval)
		for i, script := range []string{server + strings.Repeat(".", len(scheduler)), scheduler} {
			observations[i].Problem = ""
			observations[i].WasOOMKilled = script[step] == 'o'
			observations[i].IsProbePending = script[step] == 'p' || script[step] == 'P'
			switch script[step] {
			case 'u':
				observations[i].Problem = "not ready"
			case 'b':
				observations[i].Problem = "not ready"
				observations[i].StartedAt = now
			case 'c', 'o', 'P':
				observations[i].Restarts++
			}
		}
		tracker.observe(installed, observations, now)
		failing = tracker.dropRecovered(failing, installed, now)
		for _, failure := range tracker.findNewFailures(failing, installed, now) {
			if !failure.isExplained(confirmedAt) {
				failure.Update = 1
			}
			failing = append(failing, failure.FailingPod)
		}
		mark := "."
		for _, pod := range failing {
			if pod.Pod == "kube-system/kube-scheduler" {
				mark = map[state.Tick]string{0: "F", 1: "R"}[pod.Update]
			}
		}
		result.WriteString(mark)
	}
	return result.String()
}

func TestPodTracker_FindsFailingPods(t *testing.T) {
	repeat := strings.Repeat
	for name, test := range map[string]struct{ server, scheduler, want string }{
		"restarts from before the first observation do not count": {"", "....", "...."},
		"less than two minutes without readiness is no failure":   {"", ".uuuuuuuu.uuuu", repeat(".", 14)},
		"two minutes are, until the Pod has been ready as long":   {"", ".uuuuuuuuu" + repeat(".", 10), repeat(".", 9) + repeat("R", 9) + ".."},
		"a moment of readiness is no recovery":                    {"", "uuuuuuuuu.......u.......", repeat(".", 8) + repeat("R", 16)},
		"three crashes are a failure for ten minutes":             {"", ".c.c.c" + repeat(".", 38), "....." + repeat("R", 37) + ".."},
		"three crashes in eleven minutes are none":                {"", ".c" + repeat(".", 20) + "c" + repeat(".", 22) + "c", repeat(".", 46)},
		"crashes while the API server is unready do not count":    {".uuuuu", ".c.c.cc..", repeat(".", 9)},
		"crashes right after it has restarted do not count":       {".c.c.c", "..c.c.c..", repeat(".", 9)},
		"a Pod that lacked its API server is no regression":       {".uu", ".uuuuuuuuuu", repeat(".", 9) + "FF"},
		"nor is one that fails right after that server":           {".u", "..uuuuuuuuu", repeat(".", 10) + "F"},
		"an earlier outage of that server excuses nothing":        {".u", "...uuuuuuuuu", repeat(".", 11) + "R"},
		"crashes together with that server do not count":          {".c.c.c", ".c.c.c...", repeat(".", 9)},
		"a Pod that has not come up after a boot is none":         {"", "ubuuuuuuuu", repeat(".", 8) + "FF"},
		"a probe that keeps timing out is a failure":              {"", ".pupupupupu", repeat(".", 10) + "R"},
		"a probe that is only slow is none":                       {"", repeat("p.", 10), repeat(".", 20)},
		"crashes count while a probe is pending":                  {"", ".PPPp", "...RR"},
		"running out of memory once is a failure for ten minutes": {"", ".o" + repeat(".", 42), "." + repeat("R", 41) + ".."},
		"a Pod that fails after it has come up is one":            {"", "ub.uuuuuuuuu", repeat(".", 11) + "R"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := playPods(t, test.server, test.scheduler); got != test.want {
				t.Errorf("for the script\n%s, got\n%s, want\n%s", test.scheduler, got, test.want)
			}
		})
	}
}

func TestPodTracker_ExcusesAPodOnlyForAServerThatItNeeds(t *testing.T) {
	confirmedAt := time.Unix(1_700_000_000, 0)
	for name, test := range map[string]struct {
		// Both Pods are unready.
		pod, other                            string
		lacksRemoteServer, hasNoSandbox, want bool
	}{
		"the API server needs etcd":            {pod: "kube-apiserver", other: "etcd", want: true},
		"etcd needs no API server":             {pod: "etcd", other: "kube-apiserver"},
		"the API server needs no other Pod":    {pod: "kube-apiserver", other: "web"},
		"the server may be on another node":    {pod: "kube-scheduler", other: "web", lacksRemoteServer: true, want: true},
		"a Pod has not started since the boot": {pod: "etcd", other: "web", hasNoSandbox: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			installed := render.Manifests{newProgramManifest(t, test.pod), newProgramManifest(t, test.other)}
			observations := []health.PodObservation{
				{Manifest: installed[0], Problem: "not ready", LacksServer: test.lacksRemoteServer},
				{Manifest: installed[1], Problem: "not ready"},
			}
			if !test.hasNoSandbox {
				observations[0].StartedAt = confirmedAt.Add(-time.Minute)
			}
			var tracker podTracker
			tracker.observe(installed, observations, confirmedAt)
			failures := tracker.findNewFailures(nil, installed, confirmedAt.Add(unreadyTimeout))
			if got := failures[0].isExplained(confirmedAt); got != test.want {
				t.Errorf("the failure is explained: %t, want %t", got, test.want)
			}
		})
	}
}

func TestPodTracker_ExcusesTheRestartThatEndsAnOutage(t *testing.T) {
	for name, tt := range map[string]struct{ server, scheduler, want string }{
		"it follows the kubelet's backoff":   {"...uu", ".ccuuuuuc.", ".........."},
		"the next one counts":                {"...uu", ".ccuuuuucc", ".........R"},
		"there was no outage":                {"", ".ccuuuuuc.", "........RR"},
		"the Pod was ready after the outage": {"...uu", ".ccuuu.uc.", "........RR"},
		"the Pod was ready during it":        {"...uu", ".cc..uuuc.", "........RR"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := playPods(t, tt.server, tt.scheduler); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestPodTracker_EndsAnExplanationWithARelapse(t *testing.T) {
	// A script continues an outage. "." is ready, "u" is unready, "c" is ready after a restart, and "l" lacks a server.
	for name, tt := range map[string]struct {
		script      string
		isExplained bool
	}{
		"the Pod waits for its restart":  {script: "uuuu", isExplained: true},
		"it returns":                     {script: "uuc..", isExplained: true},
		"it loses its server again":      {script: "uucluu", isExplained: true},
		"it is unready again later":      {script: "uuc.u"},
		"it is ready for only one check": {script: "uucu"},
	} {
		t.Run(name, func(t *testing.T) {
			installed := render.Manifests{newProgramManifest(t, "kube-scheduler")}
			now := time.Unix(1_700_000_000, 0)
			failing := []state.FailingPod{{File: installed[0].File, Digest: installed[0].Digest, ReportedAt: now, IsExplained: true}}
			observation := health.PodObservation{Manifest: installed[0]}
			var tracker podTracker
			for _, step := range "l" + tt.script {
				now = now.Add(podCheckInterval)
				observation.LacksServer = step == 'l'
				observation.Problem = ""
				switch step {
				case 'u', 'l':
					observation.Problem = "not ready"
				case 'c':
					observation.Restarts++
				}
				tracker.observe(installed, []health.PodObservation{observation}, now)
				failing = tracker.dropRecovered(failing, installed, now)
			}
			if got := failing[0].IsExplained; got != tt.isExplained {
				t.Errorf("the failure is explained: %t, want %t", got, tt.isExplained)
			}
		})
	}
}

func TestPodTracker_ReportsALackOfMemoryOfAManifestThatFollowsAnOutage(t *testing.T) {
	for name, tt := range map[string]struct{ isExplained, isReplaced, wasOOMKilled, isNew bool }{
		"the new manifest runs out of memory": {isExplained: true, isReplaced: true, wasOOMKilled: true, isNew: true},
		"it is only unready":                  {isExplained: true, isReplaced: true},
		"the manifest is the same":            {isExplained: true, wasOOMKilled: true},
		"there was no outage":                 {isReplaced: true, wasOOMKilled: true},
	} {
		t.Run(name, func(t *testing.T) {
			at := time.Unix(1_700_000_000, 0)
			installed := render.Manifests{newProgramManifest(t, "kube-apiserver")}
			failing := []state.FailingPod{{File: installed[0].File, Digest: installed[0].Digest, IsExplained: tt.isExplained}}
			if tt.isReplaced {
				installed[0].Digest = "next"
			}
			var tracker podTracker
			tracker.observe(installed, []health.PodObservation{{Manifest: installed[0], Problem: "not ready", WasOOMKilled: tt.wasOOMKilled}}, at)
			failing = tracker.dropRecovered(failing, installed, at)
			failures := tracker.findNewFailures(failing, installed, at)
			if len(failing)+len(failures) != 1 || (len(failures) == 1) != tt.isNew {
				t.Errorf("the known failures are %+v, and the new ones %+v", failing, failures)
			}
		})
	}
}

func TestPodTracker_ForgetsTheFailureOfAReplacedManifest(t *testing.T) {
	var tracker podTracker
	at := time.Unix(1_700_000_000, 0)
	installed := render.Manifests{newProgramManifest(t, "web")}
	tracker.observe(installed, []health.PodObservation{{Manifest: installed[0], WasOOMKilled: true}}, at)
	installed[0].Digest = "repaired"
	tracker.observe(installed, []health.PodObservation{{Manifest: installed[0]}}, at)
	if failures := tracker.findNewFailures(nil, installed, at); len(failures) > 0 {
		t.Errorf("the new manifest has inherited %+v", failures)
	}
}

func TestPodTracker_RemembersALackOfMemoryOnceThePodIsReady(t *testing.T) {
	var tracker podTracker
	at := time.Unix(1_700_000_000, 0)
	installed := render.Manifests{newProgramManifest(t, "kube-scheduler")}
	tracker.observe(installed, []health.PodObservation{{Manifest: installed[0], WasOOMKilled: true}}, at)
	tracker.observe(installed, []health.PodObservation{{Manifest: installed[0]}}, at.Add(crashWindow))
	if failures := tracker.findNewFailures(nil, installed, at.Add(crashWindow)); len(failures) != 1 {
		t.Errorf("the failures are %+v, want the scheduler's", failures)
	}
}
