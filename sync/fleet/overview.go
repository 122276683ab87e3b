package fleet

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationOverview holds an Overview.
const AnnotationOverview = "perch/overview"

// These limits keep the annotation small, because every change of a Node is sent to all its watchers.
const (
	maxSubjectBytes = 80
	maxStaticPods   = 12
)

// Overview is what an agent publishes only for people. No other agent bases a decision on it.
type Overview struct {
	// Agent repeats AnnotationAgentVersion. 0.11.0 discards the annotation without it.
	Agent string `json:"agent"`
	// Subjects holds the subjects of the commits that the other annotations name, by abbreviated hash.
	Subjects map[string]string `json:"subjects,omitempty"`
	// IsHeld is true if an operator holds the node or one of its Pods.
	IsHeld bool `json:"held,omitempty"`
	// HasDrift is true if the agent has left an edited manifest or mounted file in place.
	HasDrift bool `json:"drifted,omitempty"`
	// FetchFailingSince is zero unless the last fetch from source.url has failed.
	FetchFailingSince time.Time `json:"fetchFailingSince,omitzero"`
	Polling
	// ControlPlane is nil on a worker.
	ControlPlane *status.ControlPlane `json:"controlPlane,omitempty"`
	// Setup is nil if the agent has not published it.
	Setup *Setup `json:"setup,omitempty"`
}

func encodeOverview(node status.Node, agentVersion string, polling Polling, setup *Setup) string {
	overview := Overview{Agent: agentVersion, Polling: polling, Subjects: listSubjects(node), IsHeld: node.Held != nil || len(node.HeldPods) > 0}
	overview.HasDrift = hasDrift(node)
	overview.Setup = setup
	if failure := node.FetchFailure(); failure != nil {
		overview.FetchFailingSince = failure.Since
	}
	if node.ControlPlane != nil {
		summary := *node.ControlPlane
		summary.Pods = limitPods(summary.Pods)
		overview.ControlPlane = &summary
	}
	return toJSON(overview)
}

func hasDrift(node status.Node) bool { return node.LastSync != nil && len(node.LastSync.Drift) > 0 }

// limitPods omits healthy Pods first.
func limitPods(pods []status.StaticPod) []status.StaticPod {
	pods = slices.Clone(pods)
	for i := len(pods) - 1; i >= 0 && len(pods) > maxStaticPods; i-- {
		if pods[i].Health != status.Unhealthy {
			pods = slices.Delete(pods, i, i+1)
		}
	}
	return pods[:min(len(pods), maxStaticPods)]
}

func listSubjects(node status.Node) map[string]string {
	origins := []*state.Origin{node.Confirmed, node.Desired}
	for _, record := range node.Records[max(0, len(node.Records)-maxChanges):] {
		origins = append(origins, &record.Origin)
	}
	if node.IsBehindBarrier() {
		origins = append(origins, &state.Origin{Commit: node.Newest.Commit, Subject: node.Newest.Subject})
	}
	subjects := map[string]string{}
	for _, origin := range origins {
		if origin != nil && origin.Commit != "" && origin.Subject != "" {
			subjects[sanitize.ShortHash(origin.Commit)] = sanitize.Text(origin.Subject, maxSubjectBytes)
		}
	}
	return subjects
}

// parseOverview sets the member's overview, unless the annotation is missing or malformed.
func (m *Member) parseOverview(annotation string) {
	var overview Overview
	if json.Unmarshal([]byte(annotation), &overview) != nil {
		return
	}
	for commit, subject := range overview.Subjects {
		overview.Subjects[commit] = sanitize.Text(subject, maxSubjectBytes)
	}
	if summary := overview.ControlPlane; summary != nil {
		summary.Pods = summary.Pods[:min(len(summary.Pods), maxStaticPods)]
	}
	if setup := overview.Setup; setup != nil {
		setup.Recipients = limitRecipients(setup.Recipients)
	}
	m.Overview = overview
}
