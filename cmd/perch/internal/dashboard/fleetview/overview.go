package fleetview

import (
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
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

func (n *Node) addOverview(m fleet.Member) {
	// Releases up to 0.6.0 publish a hold only while a commit waits for it.
	n.IsHeld = m.Overview.IsHeld || m.WaitingFor == lifecycle.CheckHold || m.WaitingFor == lifecycle.CheckPodHold
	n.IsAgentStopped = m.IsAgentStopped
	n.FetchFailingSince = m.Overview.FetchFailingSince
	if m.Overview.ControlPlane == nil {
		if m.IsControlPlane || m.IsEtcdHost {
			n.ControlPlane = &status.ControlPlane{}
		}
		return
	}
	n.ControlPlane = new(*m.Overview.ControlPlane)
	// A node publishes nothing while it is down or changing, so its last report may be wrong by now.
	if isCurrent := m.Ready && m.WatchesPods && !m.IsAgentStopped && n.Slot == nil; !isCurrent {
		n.ControlPlane.Pods = slices.Clone(n.ControlPlane.Pods)
		for i := range n.ControlPlane.Pods {
			n.ControlPlane.Pods[i].Health = status.Unknown
		}
	}
}
