package fleet

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Fleet is the state of a fleet as read from its cluster at one point in time.
type Fleet struct {
	// Time is the API server's time, since the local clock may be wrong.
	Time     time.Time
	Identity Identity
	// Members lists the nodes whose agents use rollout slots.
	Members []Member
	Slots   []rule.Slot
	Control rule.Control
	// DeletedHolders is the set of slot holders whose Nodes have been deleted.
	DeletedHolders map[string]bool
	// Departed lists the nodes outside any group that have blocked a commit that other nodes want to apply, as recorded
	// on their Nodes or in slots.
	Departed []rule.Node
	// Uncoordinated lists the control-plane nodes and etcd hosts on which no agent has joined a group.
	Uncoordinated []string
	// Unseen lists the other hosts that Config.ListedNodes or an API server's --etcd-servers names, but that are in no group.
	// They may not run perch at all.
	Unseen []string
	// Unenrolled lists the nodes whose agents lack a grant. Those that are in no group are also Unseen or Uncoordinated.
	Unenrolled []UnenrolledNode
	// Outsiders is the result of FindOutsiders. Inspect does not set it.
	Outsiders []Outsider
	// Skipped lists the nodes that need not run a commit for it to succeed. Inspect does not set it.
	Skipped []string
	// Repository tells which commit the agent settings of a node belong to. It may be nil, and Inspect does not set it.
	Repository Repository
	// Leaders describes the elections that the agents have published. Inspect does not set it.
	Leaders []Leader
	// EndpointFailure is set if the node that has read the fleet gets no answer from the control-plane endpoint. Inspect does not set it.
	EndpointFailure *EndpointFailure
	// Kubelets holds the version of every Node's kubelet. Only InspectWithKubelets sets it.
	Kubelets map[string]string
}

// Inspect reads the state of a fleet. It requires only read access to Nodes and Leases. It returns a *WrongClusterError
// if the cluster is not the expected one.
func Inspect(ctx context.Context, c Config) (Fleet, error) {
	f := Fleet{Time: time.Now()}
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return f, err
	}
	defer client.Close()
	if f.Members, err = client.listNodes(ctx, LabelGroup); err != nil {
		return f, err
	}
	if f.Identity, err = c.identify(f.Members); err != nil {
		return f, err
	}
	if f.Slots, err = client.listSlots(ctx); err != nil {
		return f, err
	}
	if !client.ServerTime.IsZero() {
		f.Time = client.ServerTime
	}
	if len(f.Members)+len(f.Slots) == 0 {
		if err := client.checkNamespace(ctx); err != nil {
			return f, err
		}
	}
	if f.Control, err = client.getControl(ctx); err != nil {
		return f, err
	}
	if f.DeletedHolders, err = client.findDeletedHolders(ctx, f.Slots, f.Members); err != nil {
		return f, err
	}
	isDesired := func(commit string) bool {
		return slices.ContainsFunc(f.Members, func(m Member) bool { return m.DesiredCommit == commit })
	}
	if f.Departed, err = client.findDepartedNodes(ctx, f.Slots, isDesired); err != nil {
		return f, err
	}
	// Agents also refuse commits that were rolled back on nodes outside any group.
	for _, selector := range []string{LabelBlocked, LabelRolledBack + ",!" + LabelBlocked} {
		ungrouped, err := client.listNodes(ctx, selector+",!"+LabelGroup)
		if err != nil {
			return f, err
		}
		for _, node := range ungrouped {
			if slices.ContainsFunc(node.ActiveBlocks(), func(b rule.Block) bool { return isDesired(b.Commit) }) {
				f.Departed = append(f.Departed, node.Node)
			}
		}
	}
	if f.Unenrolled, err = client.listUnenrolledNodes(ctx); err != nil {
		return f, err
	}
	expected := slices.Clone(c.ListedNodes)
	for _, node := range f.Unenrolled {
		expected = append(expected, nodeselect.Node{Name: node.Name})
	}
	uncoordinated, err := client.listUncoordinatedNodes(ctx, f.Members)
	for _, node := range uncoordinated {
		f.Uncoordinated = append(f.Uncoordinated, node.Name)
	}
	f.Unseen = findUnseenHosts(slices.Concat(f.Members, uncoordinated), expected)
	return f, err
}

// InspectHealth is like Inspect, but also checks the leaders and the endpoint, so that a verdict does not depend on the agents alone.
func InspectHealth(ctx context.Context, c Config) (Fleet, error) {
	f, err := Inspect(ctx, c)
	if err != nil {
		return f, err
	}
	if f.Leaders, err = readLeaders(ctx, c, f); err != nil {
		return f, err
	}
	f.EndpointFailure = findEndpointFailure(ctx, c)
	return f, ctx.Err()
}

const labelControlPlane = "node-role.kubernetes.io/control-plane"

// checkNamespace returns an error if the namespace is known not to exist.
func (c *apiClient) checkNamespace(ctx context.Context) error {
	if err := c.Get(ctx, "/api/v1/namespaces/"+url.PathEscape(c.Namespace), &metav1.PartialObjectMetadata{}); apiclient.HasStatusCode(err, http.StatusNotFound) {
		return &NamespaceError{Namespace: c.Namespace}
	}
	return nil
}

// NamespaceError reports that a cluster lacks the namespace of the rollout slots, and so has no fleet.
type NamespaceError struct{ Namespace string }

func (e *NamespaceError) Error() string {
	return fmt.Sprintf("namespace %s for the fleet's rollout slots does not exist; create it with `perch fleet enroll NODE` or "+
		"`kubectl apply -f examples/cluster/namespace.yaml`, or select another one with --namespace", e.Namespace)
}

// FindNode returns a Node, with or without an agent, or nil if there is none with that name.
func FindNode(ctx context.Context, c Config, name string) (*Member, error) {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var node corev1.Node
	switch err := client.Get(ctx, apiclient.NodePath(name), &node); {
	case apiclient.HasStatusCode(err, http.StatusNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return new(parseMember(&node)), nil
	}
}
