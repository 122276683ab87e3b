package rollout_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// machine is a node without a kubelet: real folders and real state, and a judge that the test decides for.
type machine struct {
	t       *testing.T
	dir     string // staticPodPath
	state   string
	judge   func(context.Context, health.DesiredState) error
	answers func(context.Context) error
	kubelet
	changeHooks // of the next change
	wiring
}

// kubelet is what a test may want to answer itself.
type kubelet struct {
	Version       string
	Images        func(context.Context, render.Manifests) error
	UnhealthyPods func(context.Context, render.Manifests) (map[string]string, error)
	Ending        func(ctx context.Context, old render.Manifest, write func() error) (bool, error)
	FromURL       func(context.Context, render.Manifests) (render.Manifests, error)
	Interrupt     func(context.Context, render.Manifest) error
	Meter         func(ctx context.Context, wasReady bool, sets ...render.Manifests) func() health.Downtime

	ReadKubeletView func(context.Context, render.Manifests) *kubeapi.KubeletView
}

// node answers a rollout for a machine.
type node struct {
	rollout.UncheckedNode
	of *machine
}

func (n node) CheckReachable(ctx context.Context, _ render.Manifests) error { return n.of.answers(ctx) }
func (n node) Wait(ctx context.Context, want health.DesiredState) error     { return n.of.judge(ctx, want) }
func (n node) Pull(ctx context.Context, set render.Manifests) error         { return n.of.Images(ctx, set) }
func (n node) KubeletVersion(context.Context) (string, error)               { return n.of.Version, nil }
func (n node) KillContainers(ctx context.Context, m render.Manifest) error {
	return n.of.Interrupt(ctx, m)
}
func (n node) UnhealthyPods(ctx context.Context, set render.Manifests) (map[string]string, error) {
	return n.of.UnhealthyPods(ctx, set)
}

func (n node) FindURLConflicts(ctx context.Context, set render.Manifests) (render.Manifests, error) {
	return n.of.FromURL(ctx, set)
}

func (n node) ReplaceAndAwaitTermination(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
	return n.of.Ending(ctx, old, write)
}

func (n node) MeasureAPIServerDowntime(ctx context.Context, wasReady bool, sets ...render.Manifests) func() health.Downtime {
	return n.of.Meter(ctx, wasReady, sets...)
}

func (n node) ReadKubeletView(ctx context.Context, set render.Manifests) *kubeapi.KubeletView {
	return n.of.ReadKubeletView(ctx, set)
}

func (m *machine) Apply(ctx context.Context, next state.Revision) (lifecycle.Outcome, error) {
	return m.Rollout.Apply(ctx, next, m.options())
}

func (m *machine) Heal(ctx context.Context) (lifecycle.Outcome, error) {
	return m.Rollout.RepairDrift(ctx, m.options())
}

func (m *machine) Resume(ctx context.Context) (lifecycle.Outcome, error) {
	return m.Rollout.Resume(ctx, m.options())
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, dir: t.TempDir(), state: t.TempDir()}
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	m.answers = func(context.Context) error { return nil }
	m.start()
	t.Cleanup(m.stop)
	return m
}

// start opens the state as a new process would.
func (m *machine) start() {
	m.t.Helper()
	store, err := state.Open(m.state)
	if err != nil {
		m.t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	quiet := rollout.UncheckedNode{}
	m.kubelet = kubelet{"", quiet.Pull, quiet.UnhealthyPods, quiet.ReplaceAndAwaitTermination, quiet.FindURLConflicts, quiet.KillContainers, quiet.MeasureAPIServerDowntime, quiet.ReadKubeletView}
	m.changeHooks = changeHooks{}
	m.wiring = wiring{dependencies: dependencies{rollout.WithoutChecks(manifestdir.New(m.dir), volumes.New(filepath.Join(m.state, "volumes")), store, log)}}
	m.Node = node{of: m}
	m.rebuild()
}

func (m *machine) stop() {
	if err := m.Store.Close(); err != nil {
		m.t.Error(err)
	}
}

func (m *machine) apply(revision state.Revision, want lifecycle.Outcome) error {
	m.t.Helper()
	outcome, err := m.Apply(m.t.Context(), revision)
	if outcome != want {
		m.t.Fatalf("outcome %s, want %s (%v)", outcome, want, err)
	}
	entries, _ := os.ReadDir(m.dir) // Some tests remove the directory.
	for _, entry := range entries {
		if durable.IsReserve(entry.Name()) && m.Store.State().InProgress == nil {
			m.t.Errorf("%s has outlasted the change", entry.Name())
		}
	}
	return err
}

// loadForOperator returns a stored revision as the target of an operator's rollback.
func (m *machine) loadForOperator(digest string) (state.Revision, error) {
	revision, err := m.Store.Load(digest)
	revision.Source = state.SourceOperator
	return revision, err
}

// files returns what is in the folder: the file names and the images.
func (m *machine) files() string {
	m.t.Helper()
	entries, err := os.ReadDir(m.dir)
	if err != nil {
		m.t.Fatal(err)
	}
	var all []string
	for _, entry := range entries {
		if durable.IsReserve(entry.Name()) {
			continue
		}
		all = append(all, entry.Name()+"="+image(m.read(entry.Name())))
	}
	return strings.Join(all, " ")
}

func (m *machine) read(file string) render.Manifest {
	m.t.Helper()
	data, err := os.ReadFile(filepath.Join(m.dir, file))
	if err != nil {
		m.t.Fatal(err)
	}
	manifest, err := render.Parse(file, data)
	if err != nil {
		m.t.Fatal(err)
	}
	return manifest
}

func (m *machine) write(file, content string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.dir, file), []byte(content), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

func image(manifest render.Manifest) string { return manifest.Pod.Spec.Containers[0].Image }

// pod is a manifest of kube-system with one container.
func pod(name, image string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata:
  name: %s
  namespace: kube-system
  labels: {component: %s}
spec:
  containers:
  - name: main
    image: %s
`, name, name, image)
}

// revision is a set given as name=image.
func revision(commit string, pods ...string) state.Revision {
	r := state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit, Subject: "subject of " + commit}}
	for _, p := range pods {
		name, image, _ := strings.Cut(p, "=")
		manifest, err := render.Parse(name+".yaml", []byte(pod(name, image)))
		if err != nil {
			panic(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
	return r
}

// unhealthyWith is a judge that finds the node unhealthy while one of the Pods has this image.
func unhealthyWith(bad string) func(context.Context, health.DesiredState) error {
	return func(_ context.Context, want health.DesiredState) error {
		for _, manifest := range want.Running {
			if image(manifest) == bad {
				return &health.UnhealthyError{Reason: bad + " does not start"}
			}
		}
		return nil
	}
}
