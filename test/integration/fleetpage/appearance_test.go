//go:build e2e

package fleetpage

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/test/framework/page"
)

// minContrast is the ratio that WCAG 2.2 requires of normal text (success criterion 1.4.3).
const minContrast = 4.5

// measureContrasts returns the lowest contrast of each text with a plain background, including a button of each kind.
const measureContrasts = `(() => {
  // Chromium prints a mixed color as color(srgb ...), with values up to 1.
  const channels = (color) => color.match(/[\d.]+/g).map((value) => (color.startsWith('rgb') ? value / 255 : Number(value)));
  const linear = (value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
  const luminance = (color) => { const [r, g, b] = channels(color).map(linear); return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05; };
  const background = (element) => {
    const color = getComputedStyle(element).backgroundColor;
    return color === 'rgba(0, 0, 0, 0)' ? background(element.parentElement) : color;
  };
  const buttons = ['done', 'turn', 'maintenance', 'waits', 'behind', 'idle', 'refused', 'condemned', 'degraded'].map((kind) => {
    const button = document.body.appendChild(document.querySelector('.cell').cloneNode());
    button.dataset.kind = button.textContent = kind;
    return button;
  });
  const ratios = new Map();
  for (const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT); texts.nextNode();) {
    const text = texts.currentNode.data.trim(), element = texts.currentNode.parentElement;
    if (!text || !element.checkVisibility() || element.closest('svg, [data-kind="gone"]')) continue;
    const ratio = luminance(getComputedStyle(element).color) / luminance(background(element));
    ratios.set(text, Math.min(ratios.get(text) ?? Infinity, Math.max(ratio, 1 / ratio)));
  }
  buttons.forEach((button) => button.remove());
  return Object.fromEntries(ratios);
})()`

// checkAppearance checks the contrast and the width in light and dark mode, in a narrow and in a wide window.
func (b *browser) checkAppearance(t *testing.T, name string) {
	t.Helper()
	for _, width := range []int64{narrowWidth, 1280} {
		for _, scheme := range []string{"dark", "light"} {
			b.looks(t, width, scheme)
			read[any](t, b, "scrollTo(0, 0)")
			for text, ratio := range read[map[string]float64](t, b, measureContrasts) {
				if ratio < minContrast {
					t.Errorf("in %s mode, the text %q has a contrast of %.2f", scheme, text, ratio)
				}
			}
			if needed := read[int64](t, b, "document.documentElement.scrollWidth"); needed > width {
				t.Errorf("the page needs %d pixels of %d", needed, width)
			}
			b.shoot(t, fmt.Sprintf("%s-%d-%s", name, width, scheme))
		}
	}
}

// measureProgress returns the share of the progress bar's area that its segments cover.
const measureProgress = `(() => {
  const area = (element) => element.getBoundingClientRect().width * element.getBoundingClientRect().height;
  const bar = document.getElementById('progress');
  return [...bar.children].reduce((sum, segment) => sum + area(segment), 0) / area(bar);
})()`

func TestPage_IsLegible(t *testing.T) {
	s := startSite(t)
	url := page.Serve(t, agenttest.Perch(), s.kubeconfig)
	b := open(t, url)
	b.sees(t, "nine nodes", `document.querySelectorAll('.cell[data-kind="done"]').length === 9`)

	t.Run("the texts have enough contrast", func(t *testing.T) { b.checkAppearance(t, "well") })
	t.Run("the title names the cluster", func(t *testing.T) {
		var report struct{ Cluster struct{ Context string } }
		if err := json.Unmarshal(fetched(t, url+"api/v1/fleet"), &report); err != nil || report.Cluster.Context == "" {
			t.Fatalf("got %+v, %v", report, err)
		}
		if !read[bool](t, b, fmt.Sprintf("document.title.split(' · ').includes(%q)", report.Cluster.Context)) {
			t.Errorf("the title is %q", read[string](t, b, "document.title"))
		}
	})
	t.Run("commands are shown as code, and markup in them stays text", func(t *testing.T) {
		const list = `details[data-key="warning"]`
		warning := state.Warning{Kind: state.WarningKinds[0], Message: "run `" + hostile + "`, and mind the `"}
		s.agents["cp-1"].now.LastSync = &state.LastSync{Warnings: []state.Warning{warning}}
		s.settle(t, "cp-1", true)
		b.sees(t, "the warning", says(list, "1 warning"))
		b.clicks(t, list+" summary")
		if !read[bool](t, b, says(list+" code", hostile)+"&&"+says(list, "run "+hostile+", and mind the `")) {
			t.Errorf("the page shows %q", read[string](t, b, "document.getElementById('notices').innerText"))
		}
	})
	t.Run("only updated nodes fill the bar", func(t *testing.T) {
		if share := read[float64](t, b, measureProgress); share < 0.99 {
			t.Errorf("with all nodes up to date, %.2f of the bar is filled", share)
		}
		s.pushed(t, after)
		s.takes(t, "canary-1")
		b.sees(t, "the first change", is("canary-1", "turn")+`&& !document.querySelector('.cell[data-kind="done"]')`)
		b.shoot(t, "started-light")
		if share := read[float64](t, b, measureProgress); share > 0.3 {
			t.Errorf("with no node up to date, %.2f of the bar is filled", share)
		}
	})
}
