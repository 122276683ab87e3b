package rehearsal

import (
	"slices"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

func findContainer(t *testing.T, pod *corev1.Pod, name string) corev1.Container {
	t.Helper()
	i := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == name })
	if i < 0 {
		t.Fatalf("the temporary Pod has no container %s", name)
	}
	return pod.Spec.Containers[i]
}

func TestRehearser_NeedsDefaultRouteOnlyIfRealAPIServerDoes(t *testing.T) {
	for name, tt := range map[string]struct{ flags, wantAddress, wantReconciler string }{
		"an advertised address is kept":               {"--advertise-address=10.0.0.1\n    - --bind-address=10.0.0.2", "10.0.0.1", ""},
		"a bind address needs no route":               {"--bind-address=10.0.0.1", "127.0.0.1", "none"},
		"a bind address in a variable needs no route": {"--bind-address=$(IP)", "127.0.0.1", "none"},
		"a wildcard is not an advertised address":     {"--advertise-address=0.0.0.0\n    - --bind-address=fd00::1", "127.0.0.1", "none"},
		"a wildcard bind address needs the route":     {"--bind-address=0.0.0.0", "", "none"},
		"the default bind address needs the route":    {"--profiling=false", "", "none"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, m := newRehearser(t)
				run(t, r, parse(t, apiServerYAML, "--advertise-address=10.0.0.1", tt.flags))
				got := controlplane.ParseSettings(findContainer(t, m.onlyPod(), controlplane.APIServer))
				hasAddresses := got.Get("advertise-address") == tt.wantAddress && got.Get("bind-address") == "127.0.0.1"
				if !hasAddresses || got.Get("endpoint-reconciler-type") != tt.wantReconciler {
					t.Errorf("flags = %v, want the advertised address %q and the reconciler %q", got.All(), tt.wantAddress, tt.wantReconciler)
				}
			})
		})
	}
}
