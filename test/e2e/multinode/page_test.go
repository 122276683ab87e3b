//go:build e2efleet

package multinode

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/perch-gitops/perch/test/framework/page"
)

var screenshotDir = flag.String("screenshots", "", "directory for pictures of the fleet page, one of which the manual shows")

// openFleetPage returns the context of a browser tab that shows the fleet page until the test ends.
func (w *world) openFleetPage(ctx context.Context) context.Context {
	w.t.Helper()
	url := page.ServeFromEnvironment(w.t, perch, w.Kubeconfig)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.UserDataDir(w.t.TempDir()))
	allocator, stopBrowser := chromedp.NewExecAllocator(ctx, options...)
	w.t.Cleanup(stopBrowser)
	tab, closeTab := chromedp.NewContext(allocator)
	w.t.Cleanup(closeTab)
	if _, err := chromedp.Run(tab, chromedp.Navigate(url)); err != nil {
		w.t.Fatal(err)
	}
	return tab
}

// checkFleetPage waits until the page in a tab shows the given texts.
func (w *world) checkFleetPage(tab context.Context, texts ...string) {
	w.t.Helper()
	var shown string
	defer func() {
		if w.t.Failed() {
			w.t.Logf("the page shows:\n%s", shown)
		}
	}()
	for _, text := range texts {
		w.await(3*time.Minute, "the fleet page shows "+text, func() bool {
			shown, _ = chromedp.Run(tab, chromedp.Evaluate[string]("document.body.innerText")) // The next try may succeed.
			return strings.Contains(strings.Join(strings.Fields(shown), " "), text)
		})
	}
}

// checkLayouts shows the page on a desktop and on a phone, in light and dark, and saves the pictures on request.
func (w *world) checkLayouts(tab context.Context, name string) {
	w.t.Helper()
	for width, height := range map[int64]int64{1180: 860, 390: 1720} {
		for _, scheme := range []string{"light", "dark"} {
			media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
			setScheme := chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
				_, err := cdp.Call(ctx, target, emulation.SetEmulatedMedia, media)
				return err
			})
			if _, err := chromedp.Run(tab, chromedp.Steps(chromedp.EmulateViewport(width, height), setScheme)); err != nil {
				w.t.Fatal(err)
			}
			if needed, err := chromedp.Run(tab, chromedp.Evaluate[int64]("document.documentElement.scrollWidth")); err != nil || needed > width {
				w.t.Errorf("the page needs %d pixels of %d: %v", needed, width, err)
			}
			if *screenshotDir == "" {
				continue
			}
			picture, err := chromedp.Run(tab, chromedp.CaptureScreenshot())
			if err == nil {
				err = os.WriteFile(filepath.Join(*screenshotDir, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), picture, 0o600)
			}
			if err != nil {
				w.t.Error(err)
			}
		}
	}
}
