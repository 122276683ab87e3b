package fleet

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// What an agent writes to its own Node so that others can decide by it. What selects Nodes is a label.
const (
	LabelGroup   = "perch/group"
	LabelCommit  = "perch/commit"    // that the node is confirmed to run
	LabelBlocked = "perch/condemned" // the commit that the node has blocked, or backs off from
	// LabelRolledBack is separate because agents of the first release wait for any node with LabelBlocked.
	LabelRolledBack = "perch/rolled-back" // the last one that was rolled back and is not blocked by now: the node runs another one, or that one after all

	AnnotationWanted     = "perch/wanted"        // the newest commit that the node has looked at
	AnnotationWaits      = "perch/waits"         // for what that one waits
	AnnotationSoaking    = "perch/running-since" // since when it runs its commit
	AnnotationBlocked    = "perch/condemned"     // rule.Block
	AnnotationRolledBack = "perch/rolled-back"   // []rule.RolledBack, the newest first
	AnnotationAPIServer  = "perch/api-server"    // host:port of the API server that the agent asks
	AnnotationPlace      = "perch/place"         // Place
	AnnotationHistory    = "perch/history"       // []Change, the newest few
)

// The annotations that say to people where a node stands.
const (
	AnnotationOutcome = "perch/outcome" // Confirmed, RolledBack, Refused, Degraded, Waiting, or that a change is in progress
	AnnotationCommit  = "perch/commit"  // that the node runs, or is to run
	AnnotationDigest  = "perch/digest"  // of what it makes of this node
	AnnotationSince   = "perch/since"   // when the outcome became what it is
	AnnotationMessage = "perch/message" // why, if it is not Confirmed; up to 500 bytes
)

// mostMessage bounds an annotation; a Node is sent, whole and at each of its changes, to all who watch Nodes.
const mostMessage = 500

// Place is a node's place in the rollout, for those who look at the fleet without its repository.
type Place struct {
	Index          int    `json:"index"`
	MaxUnavailable string `json:"maxUnavailable"`
	Soak           string `json:"soak,omitempty"`
	Pause          bool   `json:"pause,omitempty"`
}

// Change is what became of one change of a node.
type Change struct {
	Commit  string            `json:"commit"`
	Outcome lifecycle.Outcome `json:"outcome"`
	Started time.Time         `json:"started"`
	Ended   time.Time         `json:"ended"`
	Away    float64           `json:"away,omitempty"` // of the API server, in seconds
	Reason  string            `json:"reason,omitempty"`
}

// Member is a Node that an agent has written to.
type Member struct {
	rule.Node
	Place   Place
	Message string // why its outcome is what it is
	Since   time.Time
	History []Change
}

// nodes reads the Nodes that a label selector is for.
func (c *client) nodes(ctx context.Context, selector string) ([]Member, error) {
	members, _, err := c.page(ctx, url.Values{"labelSelector": {selector}})
	return members, err
}

// page reads one page of a list, and returns the token for the next one.
func (c *client) page(ctx context.Context, query url.Values) (members []Member, more string, err error) {
	var list corev1.NodeList
	if err := c.get(ctx, "/api/v1/nodes?"+query.Encode(), &list); err != nil {
		return nil, "", err
	}
	members = make([]Member, len(list.Items))
	for i := range list.Items {
		members[i] = member(&list.Items[i])
	}
	return members, list.Continue, nil
}

// metadata reads a Node's metadata. The name is empty if there is no such Node.
func (c *client) metadata(ctx context.Context, name string) (metav1.ObjectMeta, error) {
	var node metav1.PartialObjectMetadata
	err := c.get(ctx, "/api/v1/nodes/"+url.PathEscape(name), &node)
	if answered(err, http.StatusNotFound) {
		return metav1.ObjectMeta{}, nil
	}
	return node.ObjectMeta, err
}

// rolledBack reads the nodes with LabelRolledBack. It fills in only their names, commits and rollbacks.
func (c *client) rolledBack(ctx context.Context) ([]rule.Node, error) {
	var list metav1.PartialObjectMetadataList
	if err := c.get(ctx, "/api/v1/nodes?"+url.Values{"labelSelector": {LabelRolledBack}}.Encode(), &list); err != nil {
		return nil, err
	}
	nodes := make([]rule.Node, len(list.Items))
	for i, item := range list.Items {
		nodes[i] = rule.Node{Name: item.Name, Commit: item.Labels[LabelCommit], RolledBack: rolledBackOn(item.ObjectMeta)}
	}
	return nodes, nil
}

func rolledBackOn(node metav1.ObjectMeta) []rule.RolledBack {
	var all []rule.RolledBack
	if json.Unmarshal([]byte(node.Annotations[AnnotationRolledBack]), &all) != nil {
		return nil
	}
	return all
}

// member reads what an agent has written. It ignores values that do not decode: somebody else may have written them.
func member(n *corev1.Node) Member {
	said := n.Annotations
	m := Member{Node: rule.Node{Name: n.Name, Group: n.Labels[LabelGroup], Commit: n.Labels[LabelCommit], Wanted: said[AnnotationWanted],
		Waits: said[AnnotationWaits], Outcome: lifecycle.Outcome(said[AnnotationOutcome]), APIServer: said[AnnotationAPIServer]}, Message: said[AnnotationMessage]}
	m.RunningSince, _ = time.Parse(time.RFC3339, said[AnnotationSoaking])
	m.Since, _ = time.Parse(time.RFC3339, said[AnnotationSince])
	_ = json.Unmarshal([]byte(said[AnnotationPlace]), &m.Place)
	_ = json.Unmarshal([]byte(said[AnnotationHistory]), &m.History)
	m.RolledBack = rolledBackOn(n.ObjectMeta)
	if n.Labels[LabelBlocked] != "" {
		m.Blocked = &rule.Block{}
		_ = json.Unmarshal([]byte(said[AnnotationBlocked]), m.Blocked)
		m.Blocked.Commit = n.Labels[LabelBlocked]
	}
	for _, condition := range n.Status.Conditions {
		m.Ready = m.Ready || condition.Type == corev1.NodeReady && condition.Status == corev1.ConditionTrue
	}
	for _, address := range n.Status.Addresses {
		m.Addresses = append(m.Addresses, address.Address)
	}
	return m
}

func ruleNodes(members []Member) []rule.Node {
	nodes := make([]rule.Node, len(members))
	for i := range members {
		nodes[i] = members[i].Node
	}
	return nodes
}

// oneOf is a label selector.
func oneOf(key string, values ...string) string {
	return key + " in (" + strings.Join(values, ",") + ")"
}
