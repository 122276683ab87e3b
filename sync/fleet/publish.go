package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// nodeMetadata maps "labels" and "annotations" to a Node's values by key. An empty value removes the key.
type nodeMetadata map[string]map[string]string

// buildMetadata returns the labels and annotations for this node's status. Reasons are truncated, because every change
// to a Node sends the entire object to all watchers.
func (c *Cluster) buildMetadata(node status.Node, block *rule.Block) nodeMetadata {
	running := commitOrEmpty(node.Confirmed)
	c.mutex.Lock()
	annotations := statusAnnotations(c.standing)
	c.progress.isEnabled = node.ControlPlane != nil
	c.mutex.Unlock()
	// The summary may predate the rollback, whose block would then look like that of a finished one.
	if outcome := annotations[AnnotationOutcome]; node.State == lifecycle.PhaseRollingBack && outcome != "" && outcome != string(lifecycle.Degraded) {
		annotations[AnnotationOutcome] = string(lifecycle.PhaseRollingBack)
	}
	labels := map[string]string{LabelCommit: running, LabelBlocked: "", LabelRolledBack: ""}
	maps.Copy(annotations, map[string]string{AnnotationWaitingFor: waitReason(node), AnnotationRunningSince: "", AnnotationBlocked: "", AnnotationRolledBack: "",
		AnnotationAPIServer: c.config.ServerAddress(), AnnotationHistory: toJSON(recentChanges(node.Records))})
	annotations[AnnotationKubernetes] = encodeOptional(node.Kubernetes)
	annotations[AnnotationVersions] = encodeOptional(node.Versions)
	annotations[AnnotationBackups] = encodeBackups(node)
	annotations[AnnotationUpgradeWarnings] = encodeUpgradeWarnings(node)
	annotations[AnnotationWarnings] = encodeWarnings(node, c.config.Version)
	annotations[AnnotationOverview] = encodeOverview(node, c.config.Version, c.trackPolling(commitOrEmpty(node.Desired)), c.describeSetup())
	annotations[AnnotationProgress] = ""
	annotations[AnnotationAgentVersion] = c.config.Version
	annotations[AnnotationPath] = cmp.Or(c.config.Path, rootPath)
	addStep(node, labels, annotations)
	addRole(node.ControlPlane, labels, annotations)
	if desired := commitOrEmpty(node.Desired); desired != "" {
		annotations[AnnotationDesired] = desired
	}
	annotations[AnnotationEtcdRank] = c.encodeEtcdRank(node)
	if running != "" {
		annotations[AnnotationRunningSince] = c.trackRunningSince(running, node.Facts.LastConfirmed, node.RecoveredAt, time.Now()).Format(time.RFC3339)
	}
	annotations[AnnotationFirstCommit] = cmp.Or(c.record.FirstCommit, running)
	rollbacks := c.updateRollbacks(running, block, time.Now())
	if block != nil && !block.Replaced {
		current := truncateReason(*block)
		rollbacks = slices.DeleteFunc(slices.Clone(rollbacks), func(r rule.Rollback) bool {
			if r.Commit == current.Commit {
				current.Since = r.Since
			}
			return r.Commit == current.Commit
		})
		labels[LabelBlocked] = current.Commit
		annotations[AnnotationBlocked] = toJSON(current)
	}
	if len(rollbacks) > 0 {
		labels[LabelRolledBack] = rollbacks[0].Commit
		annotations[AnnotationRolledBack] = toJSON(rollbacks)
	}
	c.addPodHealth(node, labels, annotations)
	annotations[AnnotationRefused] = c.trackRefusals(node, block)
	annotations[AnnotationSettings] = c.trackSettings(node)
	labels[LabelUnenrolled] = ""
	annotations[AnnotationUnenrolled] = ""
	labels[LabelReporter] = c.readReporterID()
	if node.Place != nil {
		group := node.Place.Group
		place := Place{Index: node.Place.Index, MaxUnavailable: group.Unavailable(), Pause: group.Pause}
		place.IsReturn = node.IsDesiredReturn()
		if soak := group.Soak.Duration; soak > 0 {
			place.Soak = soak.String()
		}
		labels[LabelGroup] = group.Name
		annotations[AnnotationPlace] = toJSON(place)
	}
	return nodeMetadata{"labels": labels, "annotations": annotations}
}

// statusAnnotations returns the annotations that show a node's status to operators. They are visible to anyone who can
// read Nodes.
func statusAnnotations(s status.Summary) map[string]string {
	if s.Outcome == "" {
		return map[string]string{}
	}
	return map[string]string{AnnotationOutcome: string(s.Outcome), AnnotationCommit: s.Confirmed.Commit, AnnotationDigest: s.Confirmed.Digest,
		AnnotationSince: s.Since.UTC().Format(time.RFC3339), AnnotationMessage: sanitize.Message(s.Message, maxMessageBytes)}
}

func commitOrEmpty(revision *state.Origin) string {
	if revision == nil {
		return ""
	}
	return revision.Commit
}

// waitReason returns the reason the desired revision has not been applied. Other nodes base their decisions on it.
func waitReason(node status.Node) string {
	switch {
	case node.Wait != nil:
		return node.Wait.Check
	case node.NeedsFix():
		return lifecycle.WaitingForFix
	}
	return ""
}

// truncateReason returns a copy of block with its reason truncated.
func truncateReason(block rule.Block) rule.Block {
	block.Reason = sanitize.Message(block.Reason, maxMessageBytes)
	return block
}

// maxChanges limits the changes in AnnotationHistory.
const maxChanges = 5

// recentChanges returns the most recent changes, for publishing on the Node.
func recentChanges(records []state.Record) []Change {
	const maxReasonBytes = 200
	changes := []Change{}
	for _, r := range records[max(0, len(records)-maxChanges):] {
		change := Change{Commit: r.Commit, Outcome: r.Outcome, Started: r.Started, Ended: r.Ended, Reason: sanitize.Message(r.Reason, maxReasonBytes)}
		change.IsUntested = len(r.Untested) > 0
		if r.Downtime != nil {
			change.DowntimeSeconds = float64(r.Downtime.Total)
		}
		changes = append(changes, change)
	}
	return changes
}

func toJSON(value any) string {
	data, _ := json.Marshal(value)
	return string(data)
}

// patchNode patches this node's Node unless it is up to date. It uses a merge patch, because server-side apply would
// create a missing Node without the kubelet's taints and labels.
// A re-registered Node lacks the annotations until the status changes or the agent starts, because detecting that would
// require requests from idle nodes.
func (c *Cluster) patchNode(ctx context.Context, client *apiClient, next nodeMetadata) error {
	if c.isPublished(next) {
		return nil
	}
	metadata := map[string]map[string]*string{}
	for field, values := range next {
		metadata[field] = map[string]*string{}
		for key, value := range values {
			metadata[field][key] = &value
			if value == "" {
				metadata[field][key] = nil // A null value removes the key.
			}
		}
	}
	err := client.DoRequest(ctx, http.MethodPatch, apiclient.NodePath(client.Node), map[string]any{"metadata": metadata}, nil)
	if err != nil {
		// The patch may still be applied despite the error.
		c.patchInFlightUntil = time.Now().Add(defaultInFlightTimeout)
		return err
	}
	c.published = next
	c.forgetProgress()
	c.mark = unenrolledMark{}
	return nil
}

// isPublished reports whether the Node is up to date. A failed patch may still be applied later and would permanently
// overwrite newer values, so everything is published again once that is no longer possible.
func (c *Cluster) isPublished(next nodeMetadata) bool {
	if !c.patchInFlightUntil.IsZero() && !time.Now().Before(c.patchInFlightUntil) {
		c.patchInFlightUntil = time.Time{}
		c.published = nil
	}
	return reflect.DeepEqual(c.published, next)
}
