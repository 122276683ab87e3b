package fleet

import (
	"slices"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/status"
)

func TestLeader_IsStaleAfterTheLongerLimit(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		age, duration int32
		want          bool
	}{{90, 15, false}, {91, 15, true}, {274, 137, false}, {275, 137, true}, {-600, 15, false}} {
		spec := coordinationv1.LeaseSpec{RenewTime: &metav1.MicroTime{Time: now.Add(-time.Duration(c.age) * time.Second)}, LeaseDurationSeconds: &c.duration}
		if got := newLeader(status.Lease{}, spec, now).IsStale; got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestListLeases_SkipsRepeatedAndInvalidNames(t *testing.T) {
	valid := status.Lease{Namespace: "kube-system", Name: "kube-scheduler"}
	member := Member{Overview: Overview{ControlPlane: &status.ControlPlane{Leases: []status.Lease{valid, {Namespace: "kube-system", Name: "../secrets"}}}}}
	if got := listLeases([]Member{member, {}, member}); !slices.Equal(got, []status.Lease{valid}) {
		t.Errorf("got %v", got)
	}
}
