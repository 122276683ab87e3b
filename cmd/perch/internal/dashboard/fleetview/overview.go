package fleetview

import (
	"maps"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/status"
)

// This file adds what the agents publish only for people; see fleet.Overview.

// DescribeCommit returns the abbreviated hash of a commit, with its subject if a node has published that.
func (r Report) DescribeCommit(commit string) string {
	hash := sanitize.ShortHash(commit)
	if subject := r.Subjects[hash]; subject != "" {
		return "commit " + hash + " (" + subject + ")"
	}
	return "commit " + hash
}

func mergeSubjects(members []fleet.Member) map[string]string {
	subjects := map[string]string{}
	for _, m := range members {
		maps.Copy(subjects, m.Overview.Subjects)
	}
	return subjects
}

// CannotFetch reports whether the node's last fetch from its Git server is known to have failed.
func (n Node) CannotFetch() bool { return !n.FetchFailingSince.IsZero() }

func (n *Node) addOverview(m fleet.Member, now time.Time) {
	n.IsHeld = m.Overview.IsHeld
	n.HasDrift = m.Overview.HasDrift
	n.Recipients = m.Recipients()
	n.polling = m.Overview.Polling
	n.IsAgentStopped = m.IsAgentStopped
	n.FetchFailingSince = m.Overview.FetchFailingSince
	if m.Overview.ControlPlane == nil {
		if m.IsControlPlane || m.IsEtcdHost {
			n.ControlPlane = &status.ControlPlane{}
		}
		return
	}
	n.ControlPlane = new(*m.Overview.ControlPlane)
	n.ControlPlane.Pods = slices.Clone(n.ControlPlane.Pods)
	isReporting := m.Ready && m.WatchesPods && !m.IsAgentStopped
	switch {
	case isReporting && n.Slot == nil:
	case isReporting && n.isChanging(now) && m.Progress != nil && !m.Progress.Time.Before(n.Slot.Since):
		n.addActivity(m.Progress.Activity)
	default: // The last report may be wrong by now.
		for i := range n.ControlPlane.Pods {
			n.ControlPlane.Pods[i].Health = status.Unknown
		}
	}
}

// isChanging reports whether a node holds a slot for a change that takes its usual course.
func (n Node) isChanging(now time.Time) bool {
	return n.Slot != nil && !n.isInMaintenance() && n.Outcome != lifecycle.Degraded && !(rule.Slot{Since: n.Slot.Since}).IsOverdue(now)
}

// addActivity shows a step. The Pods that it has not observed stay as they were when the change began.
func (n *Node) addActivity(activity status.Activity) {
	n.Step = activity.Step
	for _, pod := range activity.Pods {
		if i := slices.IndexFunc(n.ControlPlane.Pods, func(p status.StaticPod) bool { return p.Name == pod.Name }); i >= 0 {
			n.ControlPlane.Pods[i] = pod
		} else {
			n.ControlPlane.Pods = append(n.ControlPlane.Pods, pod)
		}
	}
}
