package rehearsal

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

// newTemporaryMember returns the Pod that stands for an etcd with the given flags. Its port is 40000.
func newTemporaryMember(t *testing.T, flags string) *temppod.Pod {
	t.Helper()
	r, _ := newRehearser(t)
	member, _ := temppod.FindComponent(render.Manifests{newComponent(t, controlplane.Etcd, flags, t.TempDir())}, controlplane.Etcd)
	pod, err := r.NewEtcd(member, temppod.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	return pod
}

func TestRehearser_KeepsTheFaultsOfEtcdListeners(t *testing.T) {
	const separate, same, respelled = "127.0.0.3", "127.0.0.2", "[::ffff:127.0.0.2]"
	for name, tt := range map[string]struct{ client, metrics, flags, want string }{
		"another port":               {client: "10.0.0.1:2379", metrics: "10.0.0.1:2381", want: separate},
		"another address":            {client: "10.0.0.1:2379", metrics: "127.0.0.1:2379", want: separate},
		"another family":             {client: "[::1]:2379", metrics: "localhost:2379", want: separate},
		"a variable may differ":      {client: "10.0.0.1:2379", metrics: "$(IP):2379", want: separate},
		"ports that the kernel sets": {client: "10.0.0.1:0", metrics: "10.0.0.1:0", want: separate},
		"a port that may be reused":  {client: "0.0.0.0:2379", metrics: "10.0.0.1:2379", flags: "--socket-reuse-port", want: separate},
		"the same address":           {client: "10.0.0.1:2379", metrics: "10.0.0.1:2379", want: same},
		"the same variable":          {client: "$(IP):2379", metrics: "$(IP):2379", want: same},
		"a wildcard comes first":     {client: "0.0.0.0:2379", metrics: "10.0.0.1:2379", want: respelled},
		"a wildcard comes last":      {client: "10.0.0.1:2379", metrics: "[::]:2379", want: respelled},
		"localhost and its address":  {client: "127.0.0.1:2379", metrics: "localhost:2379", want: respelled},
		"a host name":                {client: "10.0.0.1:2379", metrics: "cp-1:2381", want: "cp-1"},
	} {
		t.Run(name, func(t *testing.T) {
			flags := fmt.Sprintf("--listen-client-urls=https://%s --listen-metrics-urls=http://%s %s", tt.client, tt.metrics, tt.flags)
			got := controlplane.ParseSettings(newTemporaryMember(t, flags).Object.Spec.Containers[0])
			wantMetrics := "http://127.0.0.1:40000,http://" + tt.want + ":40000"
			if got.Get("listen-client-urls") != "https://127.0.0.2:40000" || got.Get("listen-metrics-urls") != wantMetrics {
				t.Errorf("flags = %v, want the metrics at %s", got.All(), wantMetrics)
			}
		})
	}
}

func TestRehearser_AdvertisesEtcdOnlyIfTheRealMemberCan(t *testing.T) {
	for flags, want := range map[string]bool{
		"": true,
		"--listen-client-urls=http://10.0.0.1:2379 --advertise-client-urls=http://cp-1:2379": true,
		"--listen-client-urls=http://10.0.0.1:2379":                                          false,
	} {
		got := controlplane.ParseSettings(newTemporaryMember(t, flags).Object.Spec.Containers[0])
		if isSet := got.Get("advertise-client-urls") != ""; isSet != want {
			t.Errorf("%q: flags = %v, want a URL to advertise: %t", flags, got.All(), want)
		}
	}
}

func TestRehearser_GivesEtcdPortsInPlaceOfItsSockets(t *testing.T) {
	pod := newTemporaryMember(t, "--listen-client-urls=unix://client:0 --listen-peer-urls=unix://peer:0")
	got := controlplane.ParseSettings(pod.Object.Spec.Containers[0])
	if got.Get("listen-client-urls") != "http://127.0.0.2:40000" || got.Get("listen-peer-urls") != "http://127.0.0.3:40000" {
		t.Errorf("flags = %v, want a loopback address for clients and one for peers", got.All())
	}
}

func TestRehearser_BlamesOnlyTheMembersOwnCollision(t *testing.T) {
	pod := newTemporaryMember(t, "--listen-client-urls=https://10.0.0.1:2379 --listen-metrics-urls=http://10.0.0.1:2379")
	for address, tt := range map[string]struct {
		verdict temppod.Verdict
		message string
	}{
		"127.0.0.2": {temppod.Failed, "cannot both listen on 10.0.0.1:2379 of its --listen-client-urls and on 10.0.0.1:2379 of its --listen-metrics-urls"},
		"127.0.0.3": {temppod.Inconclusive, "possibly only because it ran in a rehearsal"},
	} {
		log := fmt.Sprintf(`{"level":"fatal","error":"listen tcp %s:40000: bind: address already in use"}`, address)
		if got := pod.JudgeExit(pod.Steps[0], kubelet.Exit{Code: 1, Log: log}); got.Verdict != tt.verdict || !strings.Contains(got.Message, tt.message) {
			t.Errorf("%s: result = %+v, want %s: %s", address, got, tt.verdict, tt.message)
		}
	}
}
