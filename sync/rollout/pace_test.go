package rollout_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// pacedPod describes a Pod of newPacedRevision.
type pacedPod struct {
	name string
	// wave is the value of the perch/wave annotation, if it is not empty.
	wave string
	// port is a host port, if it is not empty.
	port string
	// isChanged gives the Pod another argument.
	isChanged bool
}

func newPacedRevision(t *testing.T, commit string, pods []pacedPod) state.Revision {
	t.Helper()
	r := revision(commit)
	for _, p := range pods {
		text := pod(p.name, "registry.k8s.io/"+p.name+":latest") + "    command: [" + p.name + "]\n"
		if p.isChanged {
			text += "    args: [--v=2]\n"
		}
		if p.port != "" {
			text += "    ports: [{containerPort: " + p.port + ", hostPort: " + p.port + "}]\n"
		}
		if p.wave != "" {
			text = strings.Replace(text, "  labels:", "  annotations: {perch/wave: '"+p.wave+"'}\n  labels:", 1)
		}
		manifest, err := render.Parse(p.name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	slices.SortFunc(r.Manifests, func(a, b render.Manifest) int { return strings.Compare(a.File, b.File) })
	r.Digest = r.Manifests.Digest()
	return r
}

// recordSteps records the replacements and the health checks of a machine, with the number of Pods in each check.
func (m *machine) recordSteps() *[]string {
	var steps []string
	m.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
		steps = append(steps, strings.TrimPrefix(old.Name, "kube-"))
		return false, write()
	}
	m.judge = func(_ context.Context, want health.DesiredState) error {
		kind := "soak"
		if want.SkipsSoak {
			kind = "check"
		}
		steps = append(steps, fmt.Sprintf("%s(%d)", kind, len(want.Running)))
		return nil
	}
	return &steps
}

func TestRollout_WaitsBetweenWritesOnlyWhereThatProtectsAPod(t *testing.T) {
	const server, manager, scheduler = "kube-apiserver", "kube-controller-manager", "kube-scheduler"
	changed := func(name string) pacedPod { return pacedPod{name: name, isChanged: true} }
	old := []pacedPod{{name: "etcd"}, {name: server}, {name: manager, port: "10257"}, {name: scheduler}, {name: "web"}}
	for _, test := range []struct {
		name string
		pods []pacedPod
		want string
	}{
		{
			name: "the clients restart together once the API server is healthy",
			pods: []pacedPod{changed(server), changed(manager), changed(scheduler)},
			want: "apiserver check(2) controller-manager scheduler check(4) soak(5)",
		},
		{
			name: "the last Pod soaks once",
			pods: []pacedPod{changed(server)},
			want: "apiserver check(2) soak(5)",
		},
		{
			name: "etcd soaks before a client",
			pods: []pacedPod{changed("etcd"), changed(scheduler)},
			want: "etcd soak(1) scheduler check(4) soak(5)",
		},
		{
			name: "one soak covers all Pods if etcd is the last",
			pods: []pacedPod{changed("etcd")},
			want: "etcd check(1) soak(5)",
		},
		{
			name: "the API server soaks before another Pod",
			pods: []pacedPod{changed(server), changed("web")},
			want: "apiserver soak(2) web soak(5)",
		},
		{
			name: "the clients soak before another Pod",
			pods: []pacedPod{changed(manager), changed(scheduler), changed("web")},
			want: "controller-manager scheduler soak(4) web soak(5)",
		},
		{
			name: "clients in different waves restart in turn",
			pods: []pacedPod{changed(manager), {name: scheduler, wave: "25"}},
			want: "controller-manager soak(3) scheduler check(4) soak(5)",
		},
		{
			name: "a client waits for the port of the other",
			pods: []pacedPod{changed(manager), {name: scheduler, port: "10257"}},
			want: "controller-manager soak(3) scheduler check(4) soak(5)",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			next := slices.Clone(old)
			for _, p := range test.pods {
				next[slices.IndexFunc(old, func(o pacedPod) bool { return o.name == p.name })] = p
			}
			m := newMachine(t)
			if err := m.apply(newPacedRevision(t, "c1", old), lifecycle.Confirmed); err != nil {
				t.Fatal(err)
			}
			steps := m.recordSteps()
			if err := m.apply(newPacedRevision(t, "c2", next), lifecycle.Confirmed); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(*steps, " "); got != test.want {
				t.Errorf("got the steps\n%s\nwant\n%s", got, test.want)
			}
		})
	}
}

func TestRollout_RollsBackAPodThatFailsInTheLastSoak(t *testing.T) {
	for _, name := range []string{"kube-apiserver", "kube-controller-manager"} {
		t.Run(name, func(t *testing.T) {
			old := newKubernetesRevision(t, "1.37.1", "")
			m := newMachine(t)
			if err := m.apply(old, lifecycle.Confirmed); err != nil {
				t.Fatal(err)
			}
			m.judge = func(ctx context.Context, want health.DesiredState) error {
				if want.SkipsSoak {
					return nil
				}
				return unhealthyWith("registry.k8s.io/"+name+":v1.37.2")(ctx, want)
			}
			next := newKubernetesRevision(t, "1.37.2", "")
			has(t, m.apply(next, lifecycle.RolledBack), name+":v1.37.2 does not start")
			has(t, m.apply(next, lifecycle.Refused), "is blocked")
		})
	}
}

func TestRollback_DoesNotSoakWhileAPodIsBroken(t *testing.T) {
	const soaks, hurries = "etcd soak(1) apiserver soak(2)", "etcd check(1) apiserver soak(2)"
	newRevision := func(commit string, isChanged bool) state.Revision {
		return newPacedRevision(t, commit, []pacedPod{{name: "etcd", isChanged: isChanged}, {name: "kube-apiserver", isChanged: isChanged}})
	}
	good, bad := newRevision("c1", false), newRevision("c2", true)
	requested := good
	requested.Source = state.SourceOperator
	for name, tt := range map[string]struct {
		next       state.Revision
		brokenFile string
		isAborted  bool
		want       string
	}{
		"an operator's rollback":                {next: requested, brokenFile: "kube-apiserver.yaml", want: hurries},
		"one that has restored the broken Pod":  {next: requested, brokenFile: "etcd.yaml", want: soaks},
		"the revert of an unfinished change":    {next: good, brokenFile: "kube-apiserver.yaml", isAborted: true, want: hurries},
		"a commit, whose etcd may be a new one": {next: good, brokenFile: "kube-apiserver.yaml", want: soaks},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustApply(good, lifecycle.Confirmed)
			if tt.isAborted {
				m.interruptAt(withPods(bad, "web=web:1"), "web:1")
			} else {
				m.mustApply(bad, lifecycle.Confirmed)
			}
			m.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
				return map[string]string{tt.brokenFile: "it crashes"}, nil
			}
			steps := m.recordSteps()
			_, _ = m.Apply(t.Context(), tt.next) // The steps show the result.
			if got := strings.Join(*steps, " "); !strings.Contains(got, tt.want) {
				t.Errorf("steps = %q, want %q", got, tt.want)
			}
		})
	}
	t.Run("an automatic rollback", func(t *testing.T) {
		m := newMachine(t)
		m.mustApply(good, lifecycle.Confirmed)
		steps := m.recordSteps()
		record := m.judge
		m.judge = func(ctx context.Context, want health.DesiredState) error {
			if err := record(ctx, want); want.Running.Digest() != bad.Digest {
				return err
			}
			return &health.UnhealthyError{Reason: "the API server crashes"}
		}
		m.mustApply(bad, lifecycle.RolledBack)
		if got, want := strings.Join(*steps, " "), soaks+" "+hurries; got != want {
			t.Errorf("steps = %q, want %q", got, want)
		}
	})
}

func TestRollout_OutwaitsTheStartupProbeOfAPodThatIsUpdatedInPlace(t *testing.T) {
	m := newMachine(t)
	m.updates()
	var minSoak time.Duration
	m.judge = func(_ context.Context, want health.DesiredState) error {
		minSoak = want.MinSoak
		return nil
	}
	for _, step := range []struct {
		web, dns string
		want     time.Duration
	}{{"web:1", "dns:1", 0}, {"web:2", "dns:1", 11 * time.Second}, {"web:2", "dns:2", 0}} {
		next := revision("c1", "dns="+step.dns)
		next.Manifests = append(next.Manifests, manifestOf(t, "web.yaml", pod("web", step.web)+"    startupProbe: {tcpSocket: {port: 80}}\n"))
		m.mustApply(withPods(next), lifecycle.Confirmed)
		if minSoak != step.want {
			t.Errorf("with %s and %s, MinSoak = %s, want %s", step.web, step.dns, minSoak, step.want)
		}
	}
}
