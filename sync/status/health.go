package status

import (
	"context"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Health is the health of a node's Pods and its etcd, as far as it has been checked.
type Health string

// These are the possible health values.
const (
	Healthy    Health = "Healthy"
	Unhealthy  Health = "Unhealthy"
	Unknown    Health = "Unknown"    // A change is in progress, or the Pods could not be checked.
	NotChecked Health = "NotChecked" // Health checks are disabled by health.mode: none.
)

// Reporter reports the current state of the given Pods.
type Reporter func(context.Context, render.Manifests) (health.Report, error)

// ObservePods adds the current state of all Pods in the manifest directory, managed or not, and any upgrade advice. It
// returns those Pods. report is nil if health.mode is none.
func (n *Node) ObservePods(ctx context.Context, staticPodPath string, report Reporter) (pods render.Manifests) {
	defer func() { n.UpdateHealth(report != nil) }()
	scan, err := manifestdir.New(staticPodPath).Scan()
	if err == nil {
		pods = scan.Pods()
		n.UpgradeAdvice = guard.UpgradeAdvice(pods)
		n.Kubernetes = guard.DescribeKubernetes(pods)
	}
	if report == nil {
		return pods
	}
	var live health.Report
	if err == nil {
		live, err = report(ctx, pods)
	}
	if err != nil {
		n.LiveError = err.Error()
	} else {
		n.Live = &live
	}
	return pods
}

// AddMissingManifests completes ObservePods with the Pods that it could not see, because their manifests are gone.
func (n *Node) AddMissingManifests(missing render.Manifests) {
	n.MissingManifests = missing
	if n.Live != nil {
		for _, m := range missing {
			report := health.PodReport{File: m.File, Pod: m.String(), Wave: m.Wave(), DesiredDigest: m.Digest, Known: true, Reason: "its manifest is missing or invalid"}
			n.Live.Pods = append(n.Live.Pods, report)
		}
	}
	n.UpdateHealth(n.Health != NotChecked)
}

// UpdateHealth sets Health from the live Pods if ObservePods has been called, and otherwise from the last health check.
// If checks are disabled, Health is NotChecked regardless of earlier results.
func (n *Node) UpdateHealth(checksEnabled bool) {
	switch {
	case n.Confirmed == nil && n.InProgress == nil:
		n.Health = ""
	case !checksEnabled:
		n.Health = NotChecked
	case n.IsRestoring, n.Etcd.IsUnhealthy(), n.InProgress != nil && !n.IsChanging():
		n.Health = Unhealthy
	case n.Live != nil && n.Live.Lockout != nil, len(n.FailingPods)+len(n.MissingManifests) > 0 && n.InProgress == nil:
		n.Health = Unhealthy
	case n.Live != nil:
		n.Health = aggregateHealth(n.Live.Pods)
	case n.LiveError == "" && n.InProgress == nil && n.Evidence != "":
		n.Health = Healthy
	default:
		n.Health = Unknown
	}
	if n.Health == Healthy && n.IsAwaitingCluster { // A proxy with a wrong upstream is ready, too.
		n.Health = Unknown
	}
}

// aggregateHealth returns the combined health of several Pods.
func aggregateHealth(pods []health.PodReport) Health {
	result := Healthy
	for _, pod := range pods {
		switch {
		case pod.Known && !pod.Ready:
			return Unhealthy
		case !pod.Ready:
			result = Unknown
		}
	}
	return result
}
