package fleet

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// published has a Node's "labels" and "annotations", by key. An empty value removes the key.
type published map[string]map[string]string

// toPublish returns the labels and annotations for this node's status. Reasons are bounded: each change of a Node sends all of it to every watcher.
func (t *Cluster) toPublish(now status.Node, block *rule.Block) published {
	running := commitOf(now.Confirmed)
	t.mutex.Lock()
	annotations := forPeople(t.standing)
	t.mutex.Unlock()
	labels := map[string]string{LabelCommit: running, LabelBlocked: "", LabelRolledBack: ""}
	maps.Copy(annotations, map[string]string{AnnotationWaits: waitsFor(now), AnnotationSoaking: "", AnnotationBlocked: "", AnnotationRolledBack: "",
		AnnotationAPIServer: t.apiServer(), AnnotationHistory: text(newest(now.Records))})
	if wanted := commitOf(now.Wanted); wanted != "" {
		annotations[AnnotationWanted] = wanted
	}
	if running != "" {
		annotations[AnnotationSoaking] = t.runsSince(running, now.Facts.LastConfirmed, time.Now()).Format(time.RFC3339)
	}
	before := t.rolledBack(running, block, time.Now())
	if block != nil && !block.Replaced {
		says := brief(*block)
		before = slices.DeleteFunc(slices.Clone(before), func(r rule.RolledBack) bool {
			if r.Commit == says.Commit {
				says.Since = r.Since
			}
			return r.Commit == says.Commit
		})
		labels[LabelBlocked], annotations[AnnotationBlocked] = says.Commit, text(says)
	}
	if len(before) > 0 {
		labels[LabelRolledBack], annotations[AnnotationRolledBack] = before[0].Commit, text(before)
	}
	if now.Place != nil {
		group := now.Place.Group
		place := Place{Index: now.Place.Index, MaxUnavailable: group.Unavailable(), Pause: group.Pause}
		if soak := group.Soak.Duration; soak > 0 {
			place.Soak = soak.String()
		}
		labels[LabelGroup], annotations[AnnotationPlace] = group.Name, text(place)
	}
	return published{"labels": labels, "annotations": annotations}
}

// forPeople returns the annotations that show a node's standing. Anybody who may read Nodes can read them.
func forPeople(s status.Standing) map[string]string {
	if s.Outcome == "" {
		return map[string]string{}
	}
	return map[string]string{AnnotationOutcome: string(s.Outcome), AnnotationCommit: s.Confirmed.Commit, AnnotationDigest: s.Confirmed.Digest,
		AnnotationSince: s.Since.UTC().Format(time.RFC3339), AnnotationMessage: sanitize.Message(s.Message, mostMessage)}
}

func commitOf(revision *state.Origin) string {
	if revision == nil {
		return ""
	}
	return revision.Commit
}

// waitsFor returns what the node's target waits for. Other nodes decide by it.
func waitsFor(now status.Node) string {
	switch {
	case now.Waits != nil:
		return now.Waits.For
	case now.NeedsFix():
		return rule.ForFix
	}
	return ""
}

// brief is a block whose reason has a bounded length.
func brief(block rule.Block) rule.Block {
	block.Reason = sanitize.Message(block.Reason, mostMessage)
	return block
}

// newest are the changes that a Node shows.
func newest(records []state.Record) []Change {
	const few, mostReason = 5, 200
	changes := []Change{}
	for _, r := range records[max(0, len(records)-few):] {
		change := Change{Commit: r.Commit, Outcome: r.Outcome, Started: r.Started, Ended: r.Ended, Reason: sanitize.Message(r.Reason, mostReason)}
		if r.Away != nil {
			change.Away = float64(r.Away.Total)
		}
		changes = append(changes, change)
	}
	return changes
}

func text(value any) string {
	data, _ := json.Marshal(value)
	return string(data)
}

// patchNode patches this node's Node, unless it is up to date. It uses a merge patch: server-side apply would create a missing Node, without the kubelet's
// taints and labels.
func (t *Cluster) patchNode(ctx context.Context, c *client, next published) error {
	if t.isPublished(next) {
		return nil
	}
	metadata := map[string]map[string]*string{}
	for field, texts := range next {
		metadata[field] = map[string]*string{}
		for key, text := range texts {
			metadata[field][key] = &text
			if text == "" {
				metadata[field][key] = nil // which removes it
			}
		}
	}
	err := c.ask(ctx, http.MethodPatch, "/api/v1/nodes/"+url.PathEscape(c.Node), map[string]any{"metadata": metadata}, nil)
	if err != nil { // it may arrive all the same
		t.late = time.Now().Add(arrives)
		return err
	}
	t.published = next
	return nil
}

// isPublished reports whether the Node is up to date. A failed patch may still be applied later, and would undo newer ones for good. So everything is published
// again once that cannot happen any more.
func (t *Cluster) isPublished(next published) bool {
	if !t.late.IsZero() && !time.Now().Before(t.late) {
		t.late, t.published = time.Time{}, nil
	}
	return reflect.DeepEqual(t.published, next)
}

// apiServer is the host and port of the kubeconfig's server.
func (t *Cluster) apiServer() string {
	config, err := readKubeconfig(t.config.Kubeconfig)
	if err != nil {
		return ""
	}
	at, err := url.Parse(config.Host)
	if err != nil {
		return ""
	}
	if at.Port() == "" {
		return strings.TrimSuffix(at.Host, ":") + ":443"
	}
	return at.Host
}
