//go:build e2efleet

package multinode

import (
	"context"
	"flag"
	"os"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/perch-gitops/perch/test/framework/page"
)

var screenshotFile = flag.String("screenshot", "", "PNG file for the fleet page after a rollback, which the manual shows")

// checkFleetPage opens the fleet page in a browser, and waits until it shows the given texts.
func (w *world) checkFleetPage(ctx context.Context, texts ...string) {
	w.t.Helper()
	url := page.Serve(w.t, perch, w.Kubeconfig)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.UserDataDir(w.t.TempDir()))
	allocator, stopBrowser := chromedp.NewExecAllocator(ctx, options...)
	defer stopBrowser()
	ctx, closeTab := chromedp.NewContext(allocator)
	defer closeTab()
	if _, err := chromedp.Run(ctx, chromedp.Steps(chromedp.EmulateViewport(900, 560), chromedp.Navigate(url))); err != nil {
		w.t.Fatal(err)
	}
	for _, text := range texts {
		w.await(2*time.Minute, "the fleet page shows "+text, func() bool {
			shown, err := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText"))
			return err == nil && strings.Contains(strings.Join(strings.Fields(shown), " "), text)
		})
	}
	if *screenshotFile == "" {
		return
	}
	picture, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(*screenshotFile, picture, 0o600)
	}
	if err != nil {
		w.t.Error(err)
	}
}
