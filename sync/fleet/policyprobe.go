package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// ErrPolicyNotInForce reports that the API server does not restrict agents to their own Nodes.
var ErrPolicyNotInForce = errors.New("the admission policy that restricts each agent to its own Node is not in force")

// These are the names of the admission policies in examples/cluster that a dry run can exercise.
const (
	nodePolicy  = "perch-nodes-node"
	leasePolicy = "perch-nodes-lease"
	eventPolicy = "perch-nodes-event"
)

const (
	// probeName is the name of the imaginary node and rollout group in dry runs.
	probeName = "perch-probe"
	// probeAnnotation is an annotation that an agent may set on its own Node.
	probeAnnotation = "perch/probe"
	// foreignProbeAnnotation is an annotation that an agent may not set on any Node.
	foreignProbeAnnotation = "perch.invalid/probe"
)

// verifyPolicies returns an error that wraps ErrPolicyNotInForce unless the policies restrict the members of agentGroup.
//
// The administrator impersonates their own user with that group added. The dry runs therefore reach admission before
// the group has any permissions.
func (c *apiClient) verifyPolicies(ctx context.Context, policies []*unstructured.Unstructured) error {
	// The takeover policy applies only to a slot that is held, so no dry run can show that it is in force.
	for _, policy := range policies {
		existing, err := c.getObject(ctx, policy)
		if err != nil {
			return err
		}
		if existing == nil {
			return fmt.Errorf("%w: %s does not exist", ErrPolicyNotInForce, describeObject(policy))
		}
		actions, isBinding, _ := unstructured.NestedStringSlice(existing.Object, "spec", "validationActions")
		if isBinding && !slices.Contains(actions, "Deny") {
			return fmt.Errorf("%w: the validationActions of %s do not include Deny", ErrPolicyNotInForce, describeObject(policy))
		}
	}
	user, err := c.getUser(ctx)
	if err != nil {
		return err
	}
	return c.probePolicies(ctx, http.Header{
		authenticationv1.ImpersonateUserHeader:  {user.Username},
		authenticationv1.ImpersonateGroupHeader: append(user.Groups, agentGroup),
	})
}

// probePolicies sends dry runs of writes on behalf of another node, and expects each policy to deny one. The header may
// select the user.
func (c *apiClient) probePolicies(ctx context.Context, header http.Header) error {
	nodeProbe, err := c.newForbiddenNodeProbe(ctx)
	if err != nil {
		return err
	}
	probes := []struct {
		policy  string
		request apiRequest
	}{
		{nodePolicy, nodeProbe},
		{leasePolicy, c.newLeaseProbe(probeName)},
		{eventPolicy, newEventProbe(probeName)},
	}
	for _, probe := range probes {
		probe.request.header = header
		err := c.do(ctx, probe.request, nil)
		if err == nil {
			return fmt.Errorf("%w: ValidatingAdmissionPolicy %s did not deny a dry run", ErrPolicyNotInForce, probe.policy)
		}
		// A denial names its policy (k8s.io/apiserver/pkg/admission/plugin/policy/validating, dispatcher.go).
		if !isForbiddenWith(err, "ValidatingAdmissionPolicy '"+probe.policy+"'") {
			return fmt.Errorf("test ValidatingAdmissionPolicy %s: %w", probe.policy, err)
		}
	}
	return nil
}

// newForbiddenNodeProbe returns a dry run that annotates another Node. If there is none, it sets an annotation on the
// agent's own Node that the agent may not set.
func (c *apiClient) newForbiddenNodeProbe(ctx context.Context) (apiRequest, error) {
	var nodes metav1.PartialObjectMetadataList
	if err := c.get(ctx, "/api/v1/nodes?limit=2", &nodes); err != nil {
		return apiRequest{}, err
	}
	for _, node := range nodes.Items {
		if node.Name != c.Node {
			return newNodeProbe(node.Name, probeAnnotation), nil
		}
	}
	if len(nodes.Items) == 0 {
		return apiRequest{}, errors.New("cannot test the admission policy because the cluster has no Node; retry after a kubelet has registered")
	}
	return newNodeProbe(c.Node, foreignProbeAnnotation), nil
}

func newNodeProbe(node, annotation string) apiRequest {
	patch := map[string]any{"metadata": map[string]any{"annotations": map[string]string{annotation: "dry-run"}}}
	return apiRequest{method: http.MethodPatch, path: nodePath(node), body: patch, isDryRun: true}
}

func (c *apiClient) newLeaseProbe(holder string) apiRequest {
	lease := coordinationv1.Lease{
		TypeMeta:   leaseType,
		ObjectMeta: metav1.ObjectMeta{Name: probeName + "-0", Namespace: c.Namespace, Labels: map[string]string{LabelGroup: probeName}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: &holder},
	}
	return apiRequest{method: http.MethodPost, path: c.leasesPath(), body: lease, isDryRun: true}
}

func newEventProbe(node string) apiRequest {
	event := Config{Node: node}.buildEvent(Event{ID: probeName, Reason: "Probe", Message: "This is a dry run.", Time: time.Now()})
	return apiRequest{method: http.MethodPost, path: eventsPath, body: event, isDryRun: true}
}
