package rollout_test

import (
	"context"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// newKubernetesRevision returns a revision with an API server and its clients, which all have the same version and flag.
func newKubernetesRevision(t *testing.T, version, flag string) state.Revision {
	t.Helper()
	r := revision(version + flag)
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		text := pod(name, "registry.k8s.io/"+name+":v"+version) + "    command: [" + name + ", " + flag + "]\n"
		manifest, err := render.Parse(name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Digest = r.Manifests.Digest()
	return r
}

// recordReplacements returns a function that lists the Pods that were replaced since its last call.
func (m *machine) recordReplacements() func() string {
	var names []string
	m.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
		names = append(names, strings.TrimPrefix(old.Name, "kube-"))
		return false, write()
	}
	return func() string {
		defer func() { names = nil }()
		return strings.Join(names, " ")
	}
}

func TestRollout_ReversibleUpgrade(t *testing.T) {
	const serverFirst, clientsFirst = "apiserver controller-manager scheduler", "controller-manager scheduler apiserver"
	old := newKubernetesRevision(t, "1.36.3", "")
	emulating := newKubernetesRevision(t, "1.37.2", "--emulated-version=1.36")
	final := newKubernetesRevision(t, "1.37.2", "")
	upgrade := func(t *testing.T) (*machine, func(want string)) {
		m := newMachine(t)
		replaced := m.recordReplacements()
		wantOrder := func(want string) {
			t.Helper()
			if got := replaced(); got != want {
				t.Errorf("replaced %q, want %q", got, want)
			}
		}
		m.apply(old, lifecycle.Confirmed)
		m.apply(emulating, lifecycle.Confirmed)
		wantOrder(serverFirst)
		return m, wantOrder
	}
	asRollback := func(r state.Revision) state.Revision {
		r.Source = state.SourceOperator
		return r
	}

	for name, target := range map[string]state.Revision{"a revert": old, "a rollback": asRollback(old)} {
		t.Run(name+" replaces the clients first", func(t *testing.T) {
			m, wantOrder := upgrade(t)
			m.apply(target, lifecycle.Confirmed)
			wantOrder(clientsFirst)
		})
	}
	t.Run("an unhealthy API server is replaced first", func(t *testing.T) {
		m, wantOrder := upgrade(t)
		m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			return map[string]string{"kube-apiserver.yaml": "it keeps crashing"}, nil
		}
		m.apply(old, lifecycle.Confirmed)
		wantOrder(serverFirst)
	})
	t.Run("an automatic rollback restores the API server first", func(t *testing.T) {
		m := newMachine(t)
		m.apply(old, lifecycle.Confirmed)
		replaced := m.recordReplacements()
		m.judge = unhealthyWith("registry.k8s.io/kube-scheduler:v1.37.2")
		m.apply(emulating, lifecycle.RolledBack)
		if got := replaced(); got != serverFirst+" "+serverFirst {
			t.Errorf("replaced %q", got)
		}
	})
	t.Run("a final upgrade is neither reverted nor rolled back", func(t *testing.T) {
		m, wantOrder := upgrade(t)
		m.apply(final, lifecycle.Confirmed)
		wantOrder(serverFirst)
		has(t, m.apply(emulating, lifecycle.Refused), "the upgrade to 1.37 is final")
		has(t, m.apply(asRollback(emulating), lifecycle.Refused), "the upgrade to 1.37 is final")
		m.apply(old, lifecycle.Refused)
		m.apply(asRollback(old), lifecycle.Refused)
		wantOrder("")
	})
}
