package enroll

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

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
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

// verifyPolicies returns an error that wraps ErrPolicyNotInForce unless the policies restrict the members of apiclient.AgentGroup.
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
	user, err := c.GetUser(ctx)
	if err != nil {
		return err
	}
	return c.probePolicies(ctx, http.Header{
		authenticationv1.ImpersonateUserHeader:  {user.Username},
		authenticationv1.ImpersonateGroupHeader: append(user.Groups, apiclient.AgentGroup),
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
		request apiclient.Request
	}{
		{nodePolicy, nodeProbe},
		{leasePolicy, c.newLeaseProbe(probeName)},
		{eventPolicy, newEventProbe(probeName)},
	}
	for _, probe := range probes {
		probe.request.Header = header
		err := c.Do(ctx, probe.request, nil)
		if err == nil {
			return fmt.Errorf("%w: ValidatingAdmissionPolicy %s did not deny a dry run", ErrPolicyNotInForce, probe.policy)
		}
		// A denial names its policy (k8s.io/apiserver/pkg/admission/plugin/policy/validating, dispatcher.go).
		if !apiclient.IsForbiddenWith(err, "ValidatingAdmissionPolicy '"+probe.policy+"'") {
			return fmt.Errorf("test ValidatingAdmissionPolicy %s: %w", probe.policy, err)
		}
	}
	return nil
}

// newForbiddenNodeProbe returns a dry run that annotates another Node. If there is none, it sets an annotation on the
// agent's own Node that the agent may not set.
func (c *apiClient) newForbiddenNodeProbe(ctx context.Context) (apiclient.Request, error) {
	var nodes metav1.PartialObjectMetadataList
	if err := c.Get(ctx, "/api/v1/nodes?limit=2", &nodes); err != nil {
		return apiclient.Request{}, err
	}
	for _, node := range nodes.Items {
		if node.Name != c.Node {
			return newNodeProbe(node.Name, probeAnnotation), nil
		}
	}
	if len(nodes.Items) == 0 {
		return apiclient.Request{}, errors.New("cannot test the admission policy because the cluster has no Node; retry after a kubelet has registered")
	}
	return newNodeProbe(c.Node, foreignProbeAnnotation), nil
}

func newNodeProbe(node, annotation string) apiclient.Request {
	patch := map[string]any{"metadata": map[string]any{"annotations": map[string]string{annotation: "dry-run"}}}
	return apiclient.Request{Method: http.MethodPatch, Path: apiclient.NodePath(node), Body: patch, IsDryRun: true}
}

func (c *apiClient) newLeaseProbe(holder string) apiclient.Request {
	lease := coordinationv1.Lease{
		TypeMeta:   metav1.TypeMeta{APIVersion: coordinationv1.SchemeGroupVersion.String(), Kind: "Lease"},
		ObjectMeta: metav1.ObjectMeta{Name: probeName + "-0", Namespace: c.Namespace, Labels: map[string]string{fleet.LabelGroup: probeName}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: &holder},
	}
	return apiclient.Request{Method: http.MethodPost, Path: c.LeasesPath(), Body: lease, IsDryRun: true}
}

func newEventProbe(node string) apiclient.Request {
	request := fleet.NewEventRequest(node, fleet.Event{ID: probeName, Reason: "Probe", Message: "This is a dry run.", Time: time.Now()})
	request.IsDryRun = true
	return request
}
