package rollout_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_ExemptsAFailingPodWhileItsServerIsDown(t *testing.T) {
	for name, tt := range map[string]struct {
		unhealthyImage string
		want           lifecycle.Outcome
	}{
		"the API server is still down": {unhealthyImage: "api:1", want: lifecycle.Confirmed},
		"etcd is still down":           {unhealthyImage: "etcd:1", want: lifecycle.Confirmed},
		"only another Pod is down":     {unhealthyImage: "other:1", want: lifecycle.Degraded},
		"the outage is over":           {want: lifecycle.Degraded},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1", "other=other:1", "vip=vip:1", "web=web:1"), lifecycle.Confirmed)
			failing := []state.FailingPod{{File: "vip.yaml", Digest: m.read("vip.yaml").Digest, Reason: "it is not ready", IsExplained: true}}
			if err := m.Store.SaveLastSync(state.LastSync{Pods: state.PodHealth{Failing: failing}}); err != nil {
				t.Fatal(err)
			}
			m.unhealthyImages(tt.unhealthyImage)
			m.judge = unhealthyWith("vip:1") // The Pod is ready as the change begins, and then exits again.
			m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver=api:1", "other=other:1", "vip=vip:1", "web=web:2"), tt.want)
		})
	}
}
