package status

import (
	"context"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Health is whether what a node runs is healthy, as far as somebody has checked.
type Health string

// What there is to say of it.
const (
	Healthy    Health = "Healthy"
	Unhealthy  Health = "Unhealthy"
	Unknown    Health = "Unknown"    // it is changing, or nobody can be asked
	NotChecked Health = "NotChecked" // health.mode is none
)

// Reporter looks at what runs.
type Reporter func(context.Context, render.Manifests) (health.Report, error)

// Look adds the current state of all Pods in staticPodPath, perch's or not, and advice before an upgrade. It returns these Pods. The reporter is nil
// with health.mode: none.
func (n *Node) Look(ctx context.Context, staticPodPath string, report Reporter) (pods render.Manifests) {
	defer func() { n.Judge(report != nil) }()
	scan, err := manifestdir.New(staticPodPath).Scan()
	if err == nil {
		pods = scan.Pods()
		n.Upgrade = guard.BeforeUpgrade(pods)
	}
	if report == nil {
		return pods
	}
	var now health.Report
	if err == nil {
		now, err = report(ctx, pods)
	}
	if err != nil {
		n.Unseen = err.Error()
	} else {
		n.Now = &now
	}
	return pods
}

// Judge sets Health: from the Pods if Look has been called, else from the last health check. With health.mode: none it is NotChecked, whatever earlier
// checks have found.
func (n *Node) Judge(checks bool) {
	switch {
	case n.Confirmed == nil && n.InProgress == nil:
		n.Health = ""
	case !checks:
		n.Health = NotChecked
	case n.InProgress != nil && !n.Changes():
		n.Health = Unhealthy
	case n.Now != nil:
		n.Health = ofPods(n.Now.Pods)
	case n.Unseen == "" && n.InProgress == nil && n.Evidence != "":
		n.Health = Healthy
	default:
		n.Health = Unknown
	}
}

func ofPods(pods []health.PodReport) Health {
	all := Healthy
	for _, pod := range pods {
		switch {
		case pod.Known && !pod.Ready:
			return Unhealthy
		case !pod.Ready:
			all = Unknown
		}
	}
	return all
}
