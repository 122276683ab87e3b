package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// An agent that is not enrolled says so with the kubelet's own identity, which NodeRestriction lets annotate its Node, and label
// it outside of kubernetes.io and k8s.io (plugin/pkg/admission/noderestriction). No agent bases a decision on it.
const (
	// LabelUnenrolled marks the Node of an agent that is not enrolled.
	LabelUnenrolled = "perch/unenrolled"
	// AnnotationUnenrolled holds an unenrolledStatus.
	AnnotationUnenrolled = "perch/unenrolled"
	// unenrolledInterval is how often an unchanged status is repeated, because the Node may have been registered again.
	unenrolledInterval = 10 * time.Minute
)

type unenrolledStatus struct {
	// Agent is the version of perch. 0.11.0 needs it to show a node that was enrolled before.
	Agent  string `json:"agent"`
	Missed string `json:"missed,omitempty"`
	// Commit is the newest commit whose manifests the node is known to run.
	Commit string `json:"commit,omitempty"`
	// Confirmed is set if the node has those manifests, and therefore its agent settings, from another commit.
	Confirmed string                `json:"confirmed,omitempty"`
	Settings  *state.SettingsStatus `json:"settings,omitempty"`
}

func newUnenrolledStatus(node status.Node, agentVersion string) unenrolledStatus {
	s := unenrolledStatus{Agent: agentVersion, Commit: commitOrEmpty(node.Desired), Settings: sanitizeSettings(node.Settings)}
	if !node.IsDesiredConfirmed() {
		s.Commit = commitOrEmpty(node.Confirmed)
		s.Missed = commitOrEmpty(node.Desired)
	}
	// Such a node cannot see the others, so it never passes a barrier, even if no commit behind the barrier changes it.
	if node.IsBehindBarrier() && node.IsDesiredConfirmed() && node.Newest.Digest == node.Confirmed.Digest {
		s.Commit = node.Newest.Commit
	}
	if confirmed := commitOrEmpty(node.Confirmed); confirmed != s.Commit {
		s.Confirmed = confirmed
	}
	return s
}

// UnenrolledNode is a Node whose agent is not enrolled.
type UnenrolledNode struct {
	Name string `json:"name"`
	// Missed is a commit that would change the node, or empty.
	Missed string `json:"missed,omitempty"`
	// Command enrolls the node.
	Command string `json:"command"`
	// Namespace is that of the fleet's rollout slots.
	Namespace string `json:"-"`

	status unenrolledStatus
}

// EnrollCommand returns one command that enrolls all the given nodes of a fleet, or "" if there are none.
func EnrollCommand(nodes []UnenrolledNode) string {
	if len(nodes) == 0 {
		return ""
	}
	names := lists.Map(nodes, func(n UnenrolledNode) string { return n.Name })
	return apiclient.EnrollCommand(strings.Join(names, " "), nodes[0].Namespace)
}

// unenrolledMark is the status that an agent has last published in this way.
type unenrolledMark struct {
	annotation string
	time       time.Time
}

// markIfUnenrolled marks the Node if a request has failed for lack of a grant. The next regular status removes the mark.
func (c *Cluster) markIfUnenrolled(ctx context.Context, node status.Node, requestErr error) {
	if !errors.Is(requestErr, apiclient.ErrNotEnrolled) {
		return
	}
	next := toJSON(newUnenrolledStatus(node, c.config.Version))
	if c.mark.annotation == next && time.Since(c.mark.time) < unenrolledInterval {
		return
	}
	c.published = nil
	client, err := apiclient.New(c.config.AsKubelet(), c.timeouts.request)
	if err == nil {
		defer client.Close()
		metadata := nodeMetadata{"labels": {LabelUnenrolled: "true"}, "annotations": {AnnotationUnenrolled: next}}
		err = client.DoRequest(ctx, http.MethodPatch, apiclient.NodePath(client.Node), map[string]any{"metadata": metadata}, nil)
	}
	if err != nil {
		c.patchInFlightUntil = time.Now().Add(defaultInFlightTimeout)
		c.config.Log.WithError(err).Debug("failed to mark the Node as not enrolled")
		return
	}
	c.mark = unenrolledMark{annotation: next, time: time.Now()}
}

// listUnenrolledNodes returns the marked Nodes, sorted by name.
func (c *apiClient) listUnenrolledNodes(ctx context.Context) (nodes []UnenrolledNode, err error) {
	var list metav1.PartialObjectMetadataList
	err = c.Get(ctx, "/api/v1/nodes?"+url.Values{"labelSelector": {LabelUnenrolled}}.Encode(), &list)
	for _, item := range list.Items {
		var mark unenrolledStatus
		_ = json.Unmarshal([]byte(item.Annotations[AnnotationUnenrolled]), &mark)
		command := apiclient.EnrollCommand(item.Name, c.Namespace)
		nodes = append(nodes, UnenrolledNode{Name: item.Name, Missed: mark.Missed, Command: command, Namespace: c.Namespace, status: mark})
	}
	slices.SortFunc(nodes, func(a, b UnenrolledNode) int { return rule.CompareNames(a.Name, b.Name) })
	return nodes, err
}
