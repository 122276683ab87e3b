package agent

import (
	"context"
	"reflect"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// describeControlPlane summarizes what the observers have last seen. It returns nil on a worker, which must not write to the
// cluster while it is idle.
func (a *Agent) describeControlPlane(installed render.Manifests) *status.ControlPlane {
	summary := &status.ControlPlane{Certificate: a.certificates.nextExpiry, BackupDue: a.data.BackupDue}
	missing := manifestset.FindMissing(a.drift.missing, installed)
	pods := slices.Concat(installed, missing).ListPods()
	summary.IsEtcdHost = controlplane.IsEtcdHost(pods)
	summary.Hosts = controlplane.DescribeHosts(pods)
	for _, manifest := range slices.Concat(installed, missing) {
		pod := status.NewStaticPod(manifest, a.pods.describeHealth(manifest))
		if missing.Of(manifest.File) != nil {
			pod.Health = status.Unhealthy
		}
		for _, component := range controlplane.Detect(manifest.Pod) {
			summary.Components = append(summary.Components, component.Name)
		}
		if election, err := controlplane.ReadElection(manifest.Pod); err == nil {
			component, _ := controlplane.FindElectingComponent(manifest.Pod)
			summary.Leases = append(summary.Leases, status.Lease{Component: component.Name, Namespace: election.Namespace, Name: election.Name})
		}
		summary.Pods = append(summary.Pods, pod)
	}
	if len(summary.Components) == 0 {
		return nil
	}
	if member := a.data.Etcd; member != nil && !member.IsExternal {
		summary.Etcd = &status.EtcdMember{Name: member.Name}
		if member.QuotaBytes > 0 {
			summary.Etcd.QuotaPercent = (100*member.SizeBytes + member.QuotaBytes - 1) / member.QuotaBytes
		}
	}
	return summary
}

// describeHealth returns the health of a Pod in its last observation.
func (p *podWatch) describeHealth(manifest render.Manifest) status.Health {
	switch history := p.tracker.histories[manifest.File]; {
	case history == nil, history.last.Manifest.Digest != manifest.Digest:
		return status.Unknown
	case history.last.Problem != "", p.hasFailed(p.store.LastSync().Pods.Failing, manifest):
		return status.Unhealthy
	case !history.hasBeenReady:
		return status.Unknown
	default:
		return status.Healthy
	}
}

// checkControlPlane schedules a report if the summary has changed since the last one. The next sync may be a day away.
func (f *fleetLink) checkControlPlane(context.Context) {
	if f.reportedControlPlane == nil || !f.nextReport.IsZero() {
		return
	}
	if scan, err := f.dir.Scan(); err == nil && !reflect.DeepEqual(f.describeControlPlane(scan.Pods()), f.reportedControlPlane) {
		f.nextReport = state.Now()
	}
}
