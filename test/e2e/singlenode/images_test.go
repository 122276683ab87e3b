//go:build e2e

package singlenode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/test/framework/node"
)

// What containerd does with what a Puller asks of it, and what it says when it cannot. No Pod runs.
func TestImagesAreOnTheNodeBeforehand(t *testing.T) {
	t.Parallel()
	n := node.Start(t, node.Options{Name: "images", Standalone: true})
	machine, err := health.New(health.Config{CRI: n.CRIEndpoint})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { machine.Close() }) //nolint:errcheck // the test is over
	registry := node.StartRegistry(t)
	p := &pulls{n: n, start: func() *images.Puller {
		return images.New(machine.RuntimeConn(), n.RootDir, images.VerificationConfig{})
	}, registry: registry}
	p.puller = p.start()
	for _, part := range []struct {
		name string
		run  func(*testing.T, *pulls)
	}{
		{"AnImageThatIsThereIsNotPulled", pulledOnce},
		{"AnImageWithoutATagIsPulledAgain", pulledAlways},
		{"AnImageThatDoesNotExistAndOneThatMayNotBePulled", absent},
		{"ARegistryThatIsDownAndComesBack", downAndBack},
		{"ARegistryThatAsksForALogin", login},
		{"ASlowRegistry", slow},
		{"APullThatHangsEndsWithTheContext", ended},
	} {
		t.Run(part.name, func(t *testing.T) { part.run(t, p) })
	}
	image := p.push(t, "interrupted:1")
	registry.Delay(3 * time.Second)
	stopped := make(chan struct{})
	time.AfterFunc(time.Second, func() { n.StopContainerd(); close(stopped) })
	for _, when := range []string{"during the pull", "before it"} {
		err := p.ensure(t, nil, image, "")
		if unavailable(err) != nil || err == nil || !strings.Contains(err.Error(), "the container runtime is unreachable at "+n.CRIEndpoint) {
			t.Errorf("the runtime ends %s: %v", when, err)
		}
		<-stopped
	}
	registry.Delay(0)
	if err := n.StartContainerd(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.ensure(t, nil, image, ""); err != nil {
		t.Errorf("the runtime is back: %v", err)
	}
}

type pulls struct {
	n        *node.Node
	start    func() *images.Puller // one that has pulled nothing yet
	puller   *images.Puller
	registry *node.Registry
}

// push puts an image into the registry and returns its name.
func (p *pulls) push(t *testing.T, name string) string {
	t.Helper()
	name = p.registry.Address + "/" + name
	if err := p.registry.Push(p.n.App(name, name)); err != nil {
		t.Fatal(err)
	}
	return name
}

func (p *pulls) ensure(t *testing.T, progress func(images.Progress), image, policy string) error {
	t.Helper()
	return p.puller.EnsureImages(t.Context(), podWith(t, image, policy), progress)
}

func podWith(t *testing.T, image, policy string) render.Manifests {
	t.Helper()
	m, err := render.Parse("app.yaml", fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app", "namespace": "kube-system"},
"spec": {"containers": [{"name": "app", "image": %q, "imagePullPolicy": %q}]}}`, image, policy))
	if err != nil {
		t.Fatal(err)
	}
	return render.Manifests{m}
}

func unavailable(err error) *images.UnavailableError {
	var e *images.UnavailableError
	errors.As(err, &e)
	return e
}

func pulledOnce(t *testing.T, p *pulls) {
	image := p.push(t, "once:1")
	for range 2 {
		if err := p.ensure(t, nil, image, ""); err != nil {
			t.Fatal(err)
		}
	}
	p.registry.Down()
	defer up(t, p.registry)
	for _, policy := range []string{"IfNotPresent", "Never"} {
		if err := p.ensure(t, nil, image, policy); err != nil {
			t.Errorf("it is there, %s: %v", policy, err)
		}
	}
	if err := p.ensure(t, nil, image, "Always"); err != nil {
		t.Errorf("it was pulled a moment ago: %v", err)
	}
	p.puller = p.start()
	if err := p.ensure(t, nil, image, "Always"); unavailable(err) == nil {
		t.Errorf("the kubelet would pull it: %v", err)
	}
}

func pulledAlways(t *testing.T, p *pulls) {
	image := p.push(t, "always:latest")
	before := 0
	for range 2 {
		p.puller = p.start()
		if err := p.ensure(t, nil, strings.TrimSuffix(image, ":latest"), ""); err != nil {
			t.Fatal(err)
		}
		now := p.registry.Pulls(image)
		if now <= before {
			t.Errorf("not asked again: %d requests before, %d now", before, now)
		}
		before = now
	}
}

func absent(t *testing.T, p *pulls) {
	image := p.registry.Address + "/no-such:1"
	first, second := unavailable(p.ensure(t, nil, image, "")), unavailable(p.ensure(t, nil, image, ""))
	if first == nil || second == nil || !strings.Contains(first.Error(), "not found") || strings.Contains(first.Error(), "config.json") {
		t.Fatalf("got %v and %v", first, second)
	}
	if first.Error() != second.Error() || first.Image != image || first.Pod != "kube-system/app" || first.UsedBy != "container app" {
		t.Errorf("got %#v and %#v", first, second)
	}
	t.Log(first)
	image = p.push(t, "never:1")
	if err := p.ensure(t, nil, image, "Never"); unavailable(err) == nil || p.registry.Pulls(image) > 0 {
		t.Errorf("Never: %v, asked for %d times", err, p.registry.Pulls(image))
	}
}

func downAndBack(t *testing.T, p *pulls) {
	image := p.push(t, "down:1")
	p.registry.Down()
	first, second := unavailable(p.ensure(t, nil, image, "")), unavailable(p.ensure(t, nil, image, ""))
	up(t, p.registry)
	if first == nil || second == nil || first.Error() != second.Error() || !strings.Contains(first.Error(), "connection refused") {
		t.Errorf("got\n%v and\n%v", first, second)
	}
	t.Log(first)
	if err := p.ensure(t, nil, image, ""); err != nil {
		t.Errorf("it is back: %v", err)
	}
}

func up(t *testing.T, registry *node.Registry) {
	t.Helper()
	if err := registry.Up(); err != nil {
		t.Fatal(err)
	}
}

func login(t *testing.T, p *pulls) {
	image := p.push(t, "private:1")
	p.registry.Login("node", "s3cret-s3cret")
	defer p.registry.Login("", "")
	config := filepath.Join(p.n.RootDir, "config.json")
	for _, password := range []string{"", "wr0ng-wr0ng"} {
		if password != "" {
			writeLogin(t, config, p.registry.Address, password)
		}
		e := unavailable(p.ensure(t, nil, image, ""))
		if e == nil || !strings.Contains(e.Error(), "runtime.pullImages: false") || password != "" && strings.Contains(e.Error(), password) {
			t.Errorf("password %q: %v", password, e)
		}
		t.Log(e)
	}
	writeLogin(t, config, p.registry.Address, "s3cret-s3cret")
	if err := p.ensure(t, nil, image, ""); err != nil {
		t.Errorf("config.json is put right: %v", err)
	}
}

func writeLogin(t *testing.T, path, registry, password string) {
	t.Helper()
	text := fmt.Sprintf(`{"auths": {%q: {"username": "node", "password": %q}}}`, registry, password)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func slow(t *testing.T, p *pulls) {
	image := p.push(t, "slow:1")
	p.registry.Delay(6 * time.Second)
	defer p.registry.Delay(0)
	var seen []string
	if err := p.ensure(t, func(p images.Progress) { seen = append(seen, p.String()) }, image, ""); err != nil {
		t.Fatal(err)
	}
	begun := "pulling " + image + " for kube-system/app (1 of 1)"
	if len(seen) < 3 || seen[0] != begun || !strings.HasPrefix(seen[1], begun+", ") || !strings.HasPrefix(seen[len(seen)-1], "pulled ") {
		t.Errorf("seen %q", seen)
	}
}

func ended(t *testing.T, p *pulls) {
	image := p.push(t, "hanging:1")
	p.registry.Delay(time.Hour)
	defer p.registry.Delay(0)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	err := p.puller.EnsureImages(ctx, podWith(t, image, ""), nil) // or it takes that hour
	if !errors.Is(err, context.DeadlineExceeded) || unavailable(err) != nil {
		t.Error(err)
	}
}
