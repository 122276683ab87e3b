//go:build e2e

package fleetpage

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/test/framework/page"
)

const hostile = `<script>window.broken = 1</script><img src=x onerror="window.broken = 2">`

func cell(node string) string {
	return fmt.Sprintf(`document.querySelector('.cell[data-node="%s"]')`, node)
}

func is(node, kind string) string { return fmt.Sprintf(`%s?.dataset.kind === %q`, cell(node), kind) }

func says(selector, what string) string {
	return fmt.Sprintf(`(document.querySelector(%q)?.innerText || '').includes(%q)`, selector, what)
}

func fetched(t *testing.T, url string) []byte {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// withoutTime is a report but for when it was made.
func withoutTime(t *testing.T, data []byte) map[string]any {
	t.Helper()
	var report map[string]any
	if err := json.Unmarshal(data, &report); err != nil || report["time"] == nil {
		t.Fatalf("%s: %v", data, err)
	}
	delete(report, "time")
	return report
}

func TestAPageOfAFleet(t *testing.T) {
	s := startSite(t)
	perch := agenttest.Perch()
	url := page.Serve(t, perch, s.kubeconfig)
	b := open(t, url)
	groups := `[...document.querySelectorAll('.lane')].map((lane) => [lane.querySelector('h3').firstChild.data, ...[...lane.querySelectorAll('.cell')].map((c) => c.innerText.split('\n').at(-1))])`

	t.Run("groups in the order of the rollout, with their nodes", func(t *testing.T) {
		b.sees(t, "nine nodes", `document.querySelectorAll('.cell').length === 9`)
		want := [][]string{{"canary", "canary-1"}, {"control-plane", "cp-1", "cp-2", "cp-10"}, {"edge", "edge-1", "edge-2", "edge-3", "edge-4", "edge-5"}}
		if got := read[[][]string](t, b, groups); !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("the page has %q, want %q", got, want)
		}
		b.sees(t, "all of them run the commit", `document.querySelectorAll('.cell[data-kind="done"]').length === 9`)
		b.sees(t, "no chart without an outage", says("#charts figure", "No outages.")+"&& !document.querySelector('#charts figure:first-child svg')")
		b.sees(t, "a live picture", `document.getElementById('freshness').dataset.state === 'live'`)
	})
	t.Run("what it shows is what the command prints", func(t *testing.T) {
		printed, err := exec.Command(perch, "fleet", "status", "-o", "json", "--kubeconfig", s.kubeconfig).Output()
		if err != nil {
			t.Fatal(err)
		}
		if shown := fetched(t, url+"api/v1/fleet"); !reflect.DeepEqual(withoutTime(t, shown), withoutTime(t, printed)) {
			t.Errorf("the page shows\n%s\nand the command\n%s", shown, printed)
		}
		b.agrees(t, perch, s.kubeconfig, "canary-1", "cp-1", "cp-2", "cp-10", "edge-1", "edge-5")
	})
	read[any](t, b, `window.sameDocument = true`)
	t.Run("a rollout as it moves, without a reload", func(t *testing.T) {
		s.pushed(t, after)
		b.sees(t, "all of them wait", `document.querySelectorAll('.cell[data-kind="waits"]').length === 9`)
		s.takes(t, "canary-1")
		b.sees(t, "the canary changes", is("canary-1", "turn"))
		b.sees(t, "who holds the slot", says(".lane .slots", "canary-1"))
		s.confirms(t, "canary-1", after, 6.2)
		b.sees(t, "the canary runs it", is("canary-1", "done"))
		b.sees(t, "its group is done", `document.querySelector('.lane').dataset.stage === 'done'`)
		s.takes(t, "cp-1")
		s.confirms(t, "cp-1", after, 31)
		s.takes(t, "cp-2")
		b.sees(t, "the second node of the second group changes", is("cp-1", "done")+"&&"+is("cp-2", "turn"))
		b.agrees(t, perch, s.kubeconfig, "canary-1", "cp-1", "cp-2", "cp-10", "edge-1")
		if !read[bool](t, b, `window.sameDocument === true`) {
			t.Error("the page was loaded again")
		}
		b.shoot(t, "rolling-light")
	})
	t.Run("a click shows a node's history", func(t *testing.T) {
		b.clicks(t, `.cell[data-node="canary-1"]`)
		b.sees(t, "its history, the newest first", `[...document.querySelectorAll('#node .history code')].map((c) => c.innerText).join() === '222222222222,111111111111'`)
		b.sees(t, "how long a change took, and that the API server was away", says("#node .history li", "took 42 s")+"&&"+says("#node .history li", "API server down 6.2 s"))
		b.shoot(t, "node-light")
		b.presses(t, kb.Escape)
		b.sees(t, "Escape closes it, and leads back to the cell", `document.getElementById('node').hidden && document.activeElement === `+cell("canary-1"))
	})
	t.Run("a keyboard is enough", func(t *testing.T) {
		read[any](t, b, cell("edge-1")+`.focus()`)
		b.presses(t, kb.ArrowRight, kb.ArrowRight, kb.Enter)
		b.sees(t, "the third node of its group", says("#node h2", "edge-3"))
		b.sees(t, "what it waits for", says("#node .message", "control-plane"))
		b.presses(t, kb.Escape, kb.End)
		b.sees(t, "the last one of it", `document.activeElement === `+cell("edge-5"))
		if stops := read[int](t, b, `document.querySelectorAll('.cell[tabindex="0"]').length`); stops != 3 {
			t.Errorf("Tab stops at %d cells of 3 groups", stops)
		}
	})
	t.Run("what is paused, by whom and why", func(t *testing.T) {
		s.control(t, map[string]string{fleet.AnnotationPaused: `{"by":"ada","time":"2026-01-02T03:04:05Z","reason":` + fmt.Sprintf("%q", hostile) + `}`, fleet.AnnotationPaused + ".edge": `{"by":"bob","reason":"freeze"}`})
		b.sees(t, "all groups are", says(".notice.paused", "paused by ada")+"&&"+says(".notice.paused", hostile))
		b.sees(t, "one of them is", says(".lane:nth-child(3) .why", "paused by bob: freeze"))
	})
	t.Run("a commit that was rolled back, and markup that stays text", func(t *testing.T) {
		a := s.agents["cp-2"]
		a.now.Rejected = []status.Rejection{{Digest: "d", Commit: after, Reason: hostile, Time: time.Now()}}
		a.became(after, "RolledBack", 12, hostile)
		s.settle(t, "cp-2", true)
		s.agents["edge-4"].became(before, "Degraded", 0, "the disk of etcd is full")
		s.settle(t, "edge-4", false)
		b.sees(t, "its cell", is("cp-2", "condemned"))
		b.sees(t, "a degraded one", is("edge-4", "degraded"))
		b.sees(t, "a notice", says("#notices", "is blocked by node cp-2"))
		s.agents["edge-2"].now.Wait = &state.Wait{Check: lifecycle.WaitingForFix}
		s.agents["edge-2"].became(after, "Refused", 0, "overlays/edge: spec.hostNetwrok: unknown field")
		s.settle(t, "edge-2", true)
		b.sees(t, "one that cannot run the commit", is("edge-2", "refused"))
		b.sees(t, "that it does not look like a failed node", "getComputedStyle("+cell("edge-2")+").backgroundColor !== getComputedStyle("+cell("cp-2")+").backgroundColor")
		b.sees(t, "no question mark", "!"+cell("edge-2")+".innerText.includes('?')")
		s.agents["edge-2"].now.FailingPods = []state.FailingPod{{Pod: "kube-system/web", Since: time.Now()}}
		s.settle(t, "edge-2", true)
		b.sees(t, "that a refusal does not hide a failing Pod", is("edge-2", "degraded"))
		s.agents["edge-2"].now.FailingPods = nil
		s.settle(t, "edge-2", true)
		b.agrees(t, perch, s.kubeconfig, "cp-2", "cp-10", "edge-1", "edge-2", "edge-4")
		b.clicks(t, `.cell[data-node="cp-2"]`)
		b.sees(t, "the reason as text", says("#node .history", hostile))
		b.shoot(t, "condemned-light")
		b.looks(t, 1280, "dark")
		b.shoot(t, "condemned-dark")
		b.looks(t, narrowWidth, "light")
		b.shoot(t, "node-narrow")
		b.presses(t, kb.Escape)
		b.shoot(t, "narrow")
		if wide := read[int](t, b, `document.documentElement.scrollWidth`); wide > narrowWidth {
			t.Errorf("a page of %d pixels is %d wide", narrowWidth, wide)
		}
		b.looks(t, 1280, "light")
		if n := read[int](t, b, `document.scripts.length + document.querySelectorAll('main img').length + (window.broken || 0)`); n != 1 {
			t.Errorf("a stranger's markup is in the page: %d", n)
		}
	})
	t.Run("an API server that goes away and comes back", func(t *testing.T) {
		s.control(t, nil)
		b.sees(t, "no pause any more", `document.querySelectorAll('.notice.paused').length === 0`)
		s.KillAPIServer()
		b.sees(t, "that the picture is old", `document.getElementById('freshness').dataset.state === 'stale' && document.querySelector('.notice.stale').innerText.includes('since')`)
		b.sees(t, "no outdated verdict", says("#verdict h2", "Unknown"))
		if cells := read[int](t, b, `document.querySelectorAll('.cell').length`); cells != 9 {
			t.Errorf("%d cells are left of the last picture", cells)
		}
		b.shoot(t, "stale-light")
		s.StartAPIServer(t)
		b.sees(t, "that it goes on", `document.getElementById('freshness').dataset.state === 'live' && !document.querySelector('.notice.stale')`)
		b.sees(t, "the gap", says("#charts figure", "1 outage,"))
		b.sees(t, "both charts", `document.querySelectorAll('#charts svg').length === 2`)
		b.sees(t, "what the agents noted", says("#charts figure:nth-child(2)", "3 changes, longest downtime 31 s"))
		s.confirms(t, "cp-1", after, 0)
		read[any](t, b, `document.getElementById('gaps').scrollIntoView()`)
		b.shoot(t, "gaps-light")
	})
	t.Run("a thousand nodes more", func(t *testing.T) {
		s.crowd(t)
		b.sees(t, "a cell for each", `document.querySelectorAll('.cell').length === 1009 && document.querySelectorAll('.lane').length === 13`)
		b.sees(t, "a long list of what to look at, folded", `document.querySelectorAll('.notice.problem').length === 4 && document.querySelectorAll('details.notice:not([open]) li').length === 9`)
		b.agrees(t, perch, s.kubeconfig, "worker-0", "worker-5", "worker-31")
		first := read[string](t, b, is("worker-0", "done")+` && (window.kept = `+cell("worker-0")+`).dataset.node`)
		s.confirms(t, "cp-1", before, 0)
		b.sees(t, "one that changes", is("cp-1", "behind")+"||"+is("cp-1", "waits"))
		if first != "worker-0" || !read[bool](t, b, `window.kept === `+cell("worker-0")) {
			t.Error("a cell that did not change was made anew")
		}
		read[any](t, b, `scrollTo(0, 0)`)
		b.shoot(t, "crowd-light")
		read[any](t, b, `document.querySelector('.lane:nth-child(4)').scrollIntoView()`)
		b.looks(t, 1280, "dark")
		b.shoot(t, "crowd-dark")
		read[any](t, b, `document.getElementById('gaps').scrollIntoView()`)
		b.shoot(t, "crowd-gaps-dark")
	})
	if !read[bool](t, b, `window.sameDocument === true`) {
		t.Error("the page was loaded again")
	}
	if said := b.said(); len(said) > 0 {
		t.Errorf("the console shows %q", said)
	}
}
