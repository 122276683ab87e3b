//go:build e2e

package fleetpage

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/test/framework/page"
)

// isFreshnessInView is true if the time of the data is in the window, and nothing covers it.
const isFreshnessInView = `(() => {
  const time = document.getElementById('data-time'), box = time.getClientRects()[0];
  return /updated .*\d\d:\d\d:\d\d \(.+ ago\)/.test(time.innerText) && document.elementFromPoint(box.right - 2, box.top + 2) === time;
})()`

func card(node string) string { return fmt.Sprintf(`.card[data-key=%q]`, node) }

// TestPage_GuidesAnOperator waits only for conditions. Its subtests share one cluster and one browser, and run in order.
func TestPage_GuidesAnOperator(t *testing.T) {
	s := startSite(t)
	for _, name := range []string{"cp-1", "cp-2", "cp-10"} {
		s.agents[name].now.ControlPlane = &status.ControlPlane{
			Pods: []status.StaticPod{{Name: "etcd", Version: "3.7.0", Health: status.Healthy}},
			Etcd: &status.EtcdMember{Name: name, QuotaPercent: 12},
		}
		s.settle(t, name, true)
	}
	url, stopServer := page.ServeUntilStopped(t, agenttest.Perch(), s.kubeconfig)
	b := open(t, url+"#cp-2")

	t.Run("an address and a card open the panel", func(t *testing.T) { checkSelection(t, b) })
	t.Run("the panel keeps its focus, position and selection", func(t *testing.T) { checkPanelUpdate(t, s, b) })
	t.Run("a hold names the command that shows its reason", func(t *testing.T) { checkHold(t, s, b) })
	t.Run("a maintenance is no change", func(t *testing.T) { checkMaintenance(t, s, b) })
	t.Run("a refused commit leaves one count", func(t *testing.T) { checkRefusal(t, s, b) })
	t.Run("a rollback shows its remedy", func(t *testing.T) { checkRemedy(t, s, b) })
	t.Run("a cell keeps the focus when another node leaves", func(t *testing.T) { checkDeparture(t, s, b) })
	if messages := b.said(); len(messages) > 0 || read[bool](t, b, "window.broken !== undefined") {
		t.Errorf("markup has run, or the console has the messages %q", messages)
	}
	t.Run("old data is stale without an error", func(t *testing.T) { checkOldData(t, b) })
	t.Run("the data stops when the server ends", func(t *testing.T) { checkDisconnection(t, b, stopServer) })
}

func (b *browser) openPanel(t *testing.T, node string) {
	t.Helper()
	read[any](t, b, fmt.Sprintf("location.hash = %q", node))
	b.sees(t, "the panel of "+node, says("#node h2", node)+"&& !document.getElementById('node').hidden")
}

func checkSelection(t *testing.T, b *browser) {
	b.sees(t, "the panel that the first address names", says("#node h2", "cp-2"))
	b.openPanel(t, hostile)
	b.openPanel(t, "cp-10")
	read[any](t, b, "location.hash = ''")
	b.sees(t, "no panel", "document.getElementById('node').hidden")
	b.clicks(t, card("cp-1")+" .pods")
	b.sees(t, "the panel of the card", says("#node h2", "cp-1")+"&& location.hash === '#cp-1'")
	b.presses(t, kb.Escape, kb.Tab, kb.Enter)
	b.sees(t, "the panel of the next card", says("#node h2", "cp-2"))
	b.presses(t, kb.Escape)
}

func checkPanelUpdate(t *testing.T, s *site, b *browser) {
	b.looks(t, narrowWidth, "light")
	defer b.looks(t, 1280, "light")
	s.confirms(t, "cp-1", before, 3)
	read[any](t, b, cell("cp-1")+".focus()")
	b.presses(t, kb.Enter, kb.Tab)
	b.sees(t, "two changes", "document.querySelectorAll('.history li').length === 2")
	// The selection ends in a text whose age changes. Without anchoring, a new row does not move the scroll position.
	read[any](t, b, `(() => {
	  const panel = document.getElementById('node'), running = panel.querySelector('dd[data-key="Running"]');
	  panel.style.overflowAnchor = 'none';
	  panel.scrollTop = 40;
	  getSelection().setBaseAndExtent(running.querySelector('code').firstChild, 0, running.lastChild, ' for'.length);
	  window.runningBefore = running.innerText;
	})()`)

	a := s.agents["cp-1"]
	a.now.FailingPods = []state.FailingPod{{Pod: "kube-system/web", Reason: hostile, Since: time.Now()}}
	s.confirms(t, "cp-1", before, 4)
	b.sees(t, "a new message, change and age", says("#node .message", "kube-system/web")+
		`&& document.querySelectorAll('.history li').length === 3 && document.querySelector('dd[data-key="Running"]').innerText !== runningBefore`)
	got := read[string](t, b, "[document.activeElement.className, document.getElementById('node').scrollTop, getSelection()].join('|')")
	if want := "close|40|" + before[:12] + " for"; got != want {
		t.Errorf("the focus, the scroll position and the selection are %q, want %q", got, want)
	}
	b.presses(t, kb.Escape)
	a.now.FailingPods = nil
	s.settle(t, "cp-1", true)
}

func checkHold(t *testing.T, s *site, b *browser) {
	s.agents["cp-2"].now.Held = &state.Hold{Reason: "a private reason"}
	s.settle(t, "cp-2", true)
	b.openPanel(t, "cp-2")
	b.sees(t, "the command", says("#node .advice code", "perch status cp-2 --kubeconfig"))
	b.sees(t, "one count", says(".headline", "8 of 9 nodes up to date"))
	b.shoot(t, "held")
}

func checkMaintenance(t *testing.T, s *site, b *browser) {
	a := s.agents["cp-2"]
	a.now.Maintenance = &state.Maintenance{Reason: hostile, Operator: "ada", Since: time.Now(), HasSlot: true}
	if err := a.AcquireForRestart(t.Context(), a.now, false, false); err != nil {
		t.Fatal(err)
	}
	for _, selector := range []string{card("cp-2"), "#legend", "#node .node-state", "#verdict"} {
		b.sees(t, "the maintenance in "+selector, says(selector, "in maintenance"))
	}
	b.sees(t, "no change", `/0\s+changing/.test(document.getElementById('legend').innerText)`)
	b.sees(t, "the reason as text", says(`dd[data-key="Maintenance"]`, "by ada")+"&&"+says(`dd[data-key="Maintenance"]`, hostile))
	b.checkAppearance(t, "maintenance")
	a.now.Held = nil
	a.now.Maintenance = nil
	s.settle(t, "cp-2", true)
	b.presses(t, kb.Escape)
}

func checkRefusal(t *testing.T, s *site, b *browser) {
	for name, a := range s.agents {
		a.now.Wait = &state.Wait{Check: lifecycle.WaitingForFix}
		a.became(before, "Failed", 0, "base/etcd.yaml line 1: invalid YAML")
		s.settle(t, name, true)
	}
	b.sees(t, "the refusals", says(".headline", "0 of 9 nodes up to date; 9 nodes cannot apply the latest commit"))
	b.sees(t, "no other count", `!/[1-9] of \d/.test(document.body.innerText) && document.title.includes('0/9')`)
	b.shoot(t, "refused")
	for name := range s.agents {
		s.confirms(t, name, before, 0)
	}
}

func checkRemedy(t *testing.T, s *site, b *browser) {
	s.pushed(t, after)
	s.confirms(t, "canary-1", after, 0)
	s.takes(t, "cp-1")
	s.confirms(t, "cp-1", after, 0)
	a := s.agents["cp-2"]
	a.now.Rejected = []status.Rejection{{Digest: "d", Commit: after, Reason: "kube-scheduler crashes", Time: time.Now()}}
	a.now.Wait = &state.Wait{Check: lifecycle.WaitingForFix}
	a.became(after, "RolledBack", 0, "kube-scheduler crashes")
	s.settle(t, "cp-2", true)
	b.openPanel(t, "cp-2")
	for _, selector := range []string{"#verdict", "#node"} {
		b.sees(t, "the remedy in "+selector, says(selector, "Push a fix or a revert")+"&&"+says(selector, "perch retry --fleet --commit "+after[:12]))
	}
	b.checkAppearance(t, "blocked")
	b.presses(t, kb.Escape)
}

func checkDeparture(t *testing.T, s *site, b *browser) {
	read[any](t, b, cell("edge-2")+".focus()")
	s.deleteNode(t, "edge-1")
	b.sees(t, "that the node has left", cell("edge-1")+" === null")
	if !read[bool](t, b, "document.activeElement === "+cell("edge-2")) {
		t.Error("the cell has lost the focus")
	}
}

// checkOldData hides the tab, which then stops polling, and advances its clock until a poll in flight no longer matters.
func checkOldData(t *testing.T, b *browser) {
	read[any](t, b, `(() => {
	  const now = Date.now;
	  window.skewMs = 0;
	  Date.now = () => now() + skewMs;
	  Object.defineProperty(document, 'hidden', { value: true, configurable: true });
	})()`)
	b.sees(t, "stale data", "skewMs += 60000, "+says("#freshness", "stale, updated")+"&&"+says("#verdict h2", "Unknown"))
	read[any](t, b, "delete document.hidden")
	b.sees(t, "live data", says("#freshness", "live, updated")+"&&"+says("#verdict h2", "Needs attention"))
}

func checkDisconnection(t *testing.T, b *browser, stopServer func()) {
	const (
		readColor = `getComputedStyle(document.querySelector('.card .swatch[data-kind="done"]')).backgroundColor`
		// Times gain a date if the browser's clock passes midnight.
		readContent = `['cards', 'summary', 'lanes', 'charts', 'node'].map((id) => document.getElementById(id).innerText).join().replace(/\d{4}-\d\d-\d\d /g, '')`
	)
	b.openPanel(t, "cp-1")
	green := read[string](t, b, readColor)
	stopServer()
	b.sees(t, "the disconnection", says("#freshness", "disconnected"))
	if read[string](t, b, readColor) == green {
		t.Error("the card is still green")
	}
	content := read[string](t, b, readContent)
	read[any](t, b, "skewMs += 600000")
	b.sees(t, "the age of the data", says("#freshness", "min ago"))
	read[any](t, b, cell("cp-1")+".click()") // This renders the whole page.
	if later := read[string](t, b, readContent); later != content {
		t.Errorf("without new data, the page has changed from\n%s\nto\n%s", content, later)
	}
	for _, width := range []int64{narrowWidth, 900, 1280} {
		b.looks(t, width, "light")
		b.sees(t, fmt.Sprintf("the time of the data at a width of %d", width), "scrollTo(0, 300), "+isFreshnessInView)
	}
	b.checkAppearance(t, "disconnected")
}
