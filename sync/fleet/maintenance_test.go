package fleet

import (
	"cmp"
	"net/http"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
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

func TestCluster_IsKubeletProven(t *testing.T) {
	const (
		version    = "v1.37.3"
		isUpgraded = `{"status": {"nodeInfo": {"kubeletVersion": "v1.37.3"}}}`
		isOld      = `{"status": {"nodeInfo": {"kubeletVersion": "v1.36.3"}}}`
		isUnready  = `{"status": {"conditions": []}}`
		isDegraded = `{"metadata": {"annotations": {"perch/outcome": "Degraded"}}}`
		isFailing  = `{"metadata": {"annotations": {"perch/health": "{\"watching\": true, \"failing\": [{\"pod\": \"web\"}]}"}}}`
		isBlind    = `{"metadata": {"annotations": {"perch/health": null}}}`
		isStopped  = `{"metadata": {"annotations": {"perch/stopped": "2999-01-01T00:00:00Z"}}}`
		hasRole    = `{"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}`
		isEtcdHost = `{"metadata": {"labels": {"perch/etcd-host": "true"}}}`
		isCanary   = `{"metadata": {"labels": {"perch/group": "canary"}}}`
	)
	// The nodes "own" and "first" have the new kubelet, and "third" has the old one.
	for name, test := range map[string]struct {
		own, first string
		third      []string
		// holders replaces "own" as the nodes that hold a slot.
		holders    []string
		failedPath string
		want       bool
	}{
		"another worker has finished":                {want: true},
		"another control-plane node has finished":    {own: hasRole, first: hasRole, want: true},
		"another etcd host has finished":             {own: isEtcdHost, first: isEtcdHost, want: true},
		"a node with the old kubelet is unready":     {third: []string{isUnready}, want: true},
		"another node is soaking at the same time":   {third: []string{isUpgraded}, holders: []string{"own", "third"}, want: true},
		"this node has yet to become ready":          {own: isUnready, want: true},
		"this node is the first":                     {first: isOld},
		"the first node is still soaking":            {holders: []string{"own", "first"}},
		"this node has no slot":                      {holders: []string{}},
		"this node has left the group":               {own: isCanary},
		"the first node is in another group":         {first: isCanary},
		"a worker precedes a control-plane node":     {own: hasRole},
		"a worker precedes an etcd host":             {own: isEtcdHost},
		"the first agent does not watch its Pods":    {first: isBlind},
		"the first agent has stopped":                {first: isStopped},
		"a node with the new kubelet is unready":     {third: []string{isUpgraded, isUnready}},
		"a node with the new kubelet is degraded":    {third: []string{isUpgraded, isDegraded}},
		"a Pod fails on a node with the new kubelet": {third: []string{isUpgraded, isFailing}},
		"the slots cannot be read":                   {failedPath: leasesPath},
		"the Nodes cannot be read":                   {failedPath: nodesPath},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "own", "first", "third")
			current := in(nodeselect.Group{Name: "wide", MaxUnavailable: new(intstr.FromInt32(3))}, old).ran().node(true)
			current.WatchingSince = time.Now()
			for _, node := range []string{"own", "first", "third"} {
				c.agent(node, t.TempDir()).SyncStatus(t.Context(), current)
			}
			if test.holders == nil {
				test.holders = []string{"own"}
			}
			for _, node := range test.holders {
				holdSlotForMaintenance(t, c.agent(node, t.TempDir()), current)
			}
			patches := map[string][]string{"own": {isUpgraded, test.own}, "first": {isUpgraded, test.first}, "third": append([]string{isOld}, test.third...)}
			for node, list := range patches {
				for _, patch := range list {
					c.patch(nodesPath+"/"+node, cmp.Or(patch, "{}"))
				}
			}
			c.mutex.Lock()
			c.fault = func(w http.ResponseWriter, r *http.Request, _ func()) bool {
				if r.URL.Path == test.failedPath {
					w.WriteHeader(http.StatusForbidden)
				}
				return r.URL.Path == test.failedPath
			}
			c.mutex.Unlock()
			if got := c.agent("own", t.TempDir()).IsKubeletProven(t.Context(), version); got != test.want {
				t.Errorf("IsKubeletProven() = %t, want %t", got, test.want)
			}
		})
	}
}

func holdSlotForMaintenance(t *testing.T, a agent, current status.Node) {
	t.Helper()
	current.Maintenance = &state.Maintenance{HasSlot: true}
	if err := a.AcquireForRestart(t.Context(), current, false, false); err != nil {
		t.Fatal(err)
	}
}
