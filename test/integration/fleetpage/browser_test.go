//go:build e2e

package fleetpage

import (
	"context"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// browser is one page in a real one.
type browser struct {
	ctx   context.Context
	shots string

	mutex  sync.Mutex
	errors []string // of the console
}

func open(t *testing.T, url string) *browser {
	t.Helper()
	b := &browser{shots: os.Getenv("SCREENSHOTS")}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.UserDataDir(t.TempDir()))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, end := chromedp.NewContext(allocator)
	b.ctx = ctx
	console := chromedp.Console(ctx) // this starts the browser
	read := make(chan struct{})
	go func() { defer close(read); b.listen(console) }()
	t.Cleanup(func() { end(); stop(); <-read })
	b.looks(t, 1280, "light")
	b.run(t, chromedp.Navigate(url))
	return b
}

// listen keeps what a person would see red or yellow in the console: errors of scripts, of loading, and of the content's policy.
func (b *browser) listen(console iter.Seq2[chromedp.ConsoleMessage, error]) {
	for message, err := range console {
		if err != nil {
			return
		}
		switch message.Type {
		case chromedp.ConsoleWarning, chromedp.ConsoleError, chromedp.ConsoleException:
			b.mutex.Lock()
			b.errors = append(b.errors, message.String()+" "+message.URL)
			b.mutex.Unlock()
		}
	}
}

func (b *browser) said() []string {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return slices.Clone(b.errors)
}

func do[T any](t *testing.T, b *browser, action chromedp.Action[T]) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, 2*time.Minute)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	if err != nil {
		t.Fatalf("the browser: %v", err)
	}
	return value
}

func (b *browser) run(t *testing.T, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	do(t, b, chromedp.Steps(steps...))
}

// read evaluates an expression in the page.
func read[T any](t *testing.T, b *browser, expression string) T {
	t.Helper()
	return do(t, b, chromedp.Evaluate[T](expression))
}

func (b *browser) presses(t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		b.run(t, chromedp.KeyEvent(key))
	}
}

func (b *browser) clicks(t *testing.T, selector string) {
	t.Helper()
	b.run(t, chromedp.Click(chromedp.CSS(selector)))
}

// sees waits until an expression is true in the page.
func (b *browser) sees(t *testing.T, what, expression string) {
	t.Helper()
	for end := time.Now().Add(90 * time.Second); !read[bool](t, b, expression); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			b.shoot(t, "in-vain")
			t.Fatalf("in vain: %s\n%s\nconsole: %q", what, read[string](t, b, "document.body.innerText"), b.said())
		}
	}
}

// shoot keeps what a person would see, for one who wants to look: SCREENSHOTS names a folder.
func (b *browser) shoot(t *testing.T, name string) {
	t.Helper()
	if b.shots == "" {
		return
	}
	picture := do(t, b, chromedp.CaptureScreenshot())
	if err := os.WriteFile(filepath.Join(b.shots, name+".png"), picture, 0o644); err != nil {
		t.Fatal(err)
	}
}

// narrowWidth is the width of a phone's window.
const narrowWidth = 380

// looks has the page shown in a width, and in light or dark.
func (b *browser) looks(t *testing.T, width int64, scheme string) {
	t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	height := int64(900)
	if width == narrowWidth {
		height = 700
	}
	b.run(t, chromedp.EmulateViewport(width, height), chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, emulation.SetEmulatedMedia, media)
		return err
	}))
}
