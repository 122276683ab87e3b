package fleet

import (
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

func TestParseSlot_IgnoresTheMaintenanceOfAnEarlierHolder(t *testing.T) {
	lease := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "default-0", Labels: map[string]string{LabelGroup: "default"}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new("cp-1"), AcquireTime: new(metav1.NowMicro())},
	}
	annotateSlot(lease, rule.Request{Maintenance: &rule.OperatorAction{By: "root", Reason: "new\x1b[31m kernel"}})
	if slot, _ := parseSlot(lease); slot.Maintenance == nil || slot.Maintenance.Reason != "new[31m kernel" {
		t.Errorf("got the maintenance %+v, want its reason without control characters", slot.Maintenance)
	}
	// The annotation has outlasted an unlock, and another node holds the slot.
	lease.Spec.HolderIdentity = new("cp-2")
	lease.Spec.AcquireTime.Time = lease.Spec.AcquireTime.AddDate(0, 0, 1)
	if slot, _ := parseSlot(lease); slot.Maintenance != nil {
		t.Errorf("got the maintenance %+v, want none", slot.Maintenance)
	}
}
