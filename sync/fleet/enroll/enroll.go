// Package enroll lets kubelets act as their agents. It installs the objects of examples/cluster, tests their admission
// policies, and creates and deletes the grants of nodes.
package enroll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Options selects the nodes to enroll.
type Options struct {
	// Nodes lists node names. Their Nodes need not exist yet.
	Nodes []string
	// Selector is a label selector for additional Nodes. If it is empty, it selects none.
	Selector string
	// Prune deletes the grants of nodes that have no Node and are not in Nodes.
	Prune bool
	// Unattended limits the enrollment to what a timer may do; see enrollUnattended. It requires a Selector, and no Nodes.
	Unattended bool
	// DryRun reports the changes without making them.
	DryRun bool
	// PolicyTimeout is how long to wait for the admission policy to take effect. It defaults to DefaultPolicyTimeout.
	PolicyTimeout time.Duration
}

// DefaultPolicyTimeout is the default of Options.PolicyTimeout.
const DefaultPolicyTimeout = 30 * time.Second

// policyPollInterval exceeds the interval at which an API server reloads admission policies
// (k8s.io/apiserver/pkg/admission/plugin/policy/generic, policyRefreshIntervalDefault).
const policyPollInterval = 1500 * time.Millisecond

// Result is the result of Enroll.
type Result struct {
	// Server is the URL of the API server in the administrator's kubeconfig.
	Server string `json:"server"`
	// Nodes lists the nodes that are enrolled.
	Nodes   []string       `json:"nodes"`
	Objects []ObjectChange `json:"objects"`
	// Notes lists conditions that may need the administrator's attention.
	Notes  []string `json:"notes,omitempty"`
	DryRun bool     `json:"dryRun,omitempty"`
}

// HasChanges reports whether any object was created, updated or deleted.
func (e Result) HasChanges() bool {
	return slices.ContainsFunc(e.Objects, func(c ObjectChange) bool { return c.Action != ObjectUnchanged && c.Action != ObjectKept })
}

// RefusedError reports that an enrollment would be unsafe or would not have the intended effect.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }
func (e *RefusedError) Unwrap() error { return e.Err }

func newRefusal(format string, args ...any) error {
	return &RefusedError{fmt.Errorf(format, args...)}
}

// Enroll lets the kubelets of the selected nodes impersonate their agents. It requires an administrator's kubeconfig,
// and is idempotent. If it fails, the result lists the changes that were made.
//
// RBAC lets every agent patch every Node, and only the admission policy restricts it to its own. Enroll therefore
// installs the policy first, and creates no RBAC object until the API server has denied a dry run.
func Enroll(ctx context.Context, c apiclient.Access, o Options) (Result, error) {
	e, err := newEnroller(c, o)
	if err != nil {
		return Result{}, err
	}
	defer e.client.Close()
	if o.Unattended {
		err = e.enrollUnattended(ctx)
		return e.result, err
	}
	if len(o.Nodes) > 0 || o.Selector != "" {
		err = e.enroll(ctx)
	}
	if err == nil && o.Prune {
		err = e.prune(ctx)
	}
	return e.result, err
}

// Validate returns an error if a node name or the selector is malformed.
func (o Options) Validate() error {
	if o.Unattended && (o.Selector == "" || len(o.Nodes) > 0) {
		return errors.New("--unattended requires --selector, and takes no node names")
	}
	for _, node := range o.Nodes {
		if len(validation.IsDNS1123Subdomain(node)) > 0 {
			return fmt.Errorf("invalid node name %q: must consist of lowercase letters, digits, hyphens and dots, as shown by `kubectl get nodes`", node)
		}
	}
	selector, err := labels.Parse(o.Selector)
	if err != nil {
		return fmt.Errorf("invalid selector %q: %w", o.Selector, err)
	}
	if o.Selector != "" && selector.Empty() {
		return fmt.Errorf("invalid selector %q: must not be blank", o.Selector)
	}
	return nil
}

// enroller holds the state of one enrollment.
type enroller struct {
	client  *apiClient
	options Options
	shared  sharedObjects
	result  Result
}

func newEnroller(c apiclient.Access, o Options) (*enroller, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	c.Namespace = cmp.Or(c.Namespace, apiclient.DefaultNamespace)
	shared, err := loadSharedObjects(c.Namespace)
	if err != nil {
		return nil, err
	}
	c.Node = ""
	c.RequiresAdmin = true
	client, err := newAPIClient(c)
	if err != nil {
		return nil, err
	}
	result := Result{Server: client.Server(), Nodes: []string{}, Objects: []ObjectChange{}, DryRun: o.DryRun}
	return &enroller{client: client, options: o, shared: shared, result: result}, nil
}

func (e *enroller) enroll(ctx context.Context) error {
	nodes, err := e.selectNodes(ctx)
	if err != nil {
		return err
	}
	if err := e.checkInstalledNamespace(ctx); err != nil {
		return err
	}
	if err := e.createNamespace(ctx); err != nil {
		return err
	}
	if err := e.applySharedObjects(ctx, e.shared.policies); err != nil {
		return err
	}
	if err := e.waitForPolicies(ctx); err != nil {
		return err
	}
	if err := e.applySharedObjects(ctx, e.shared.rbac); err != nil {
		return err
	}
	for _, node := range nodes {
		if err := e.applyGrant(ctx, node, newGrant(node)); err != nil {
			return err
		}
		e.result.Nodes = append(e.result.Nodes, node)
	}
	return nil
}

// selectNodes returns the sorted names of the nodes to enroll.
func (e *enroller) selectNodes(ctx context.Context) ([]string, error) {
	var nodes []string
	if selector := e.options.Selector; selector != "" {
		var err error
		if nodes, err = e.client.listNames(ctx, "/api/v1/nodes", selector); err != nil {
			return nil, err
		}
		if len(nodes) == 0 {
			return nil, newRefusal("no Node matches the selector %q; nothing was changed; check `kubectl get nodes --show-labels`", selector)
		}
	}
	for _, name := range e.options.Nodes {
		if slices.Contains(nodes, name) {
			continue
		}
		node, err := e.client.GetNodeMetadata(ctx, name)
		if err != nil {
			return nil, err
		}
		if node.Name == "" {
			e.addNote("Node %s does not exist. Its grant applies to any kubelet that joins under this name.", name)
		}
		nodes = append(nodes, name)
	}
	slices.SortFunc(nodes, rule.CompareNames)
	return nodes, nil
}

// checkInstalledNamespace refuses to move the Lease policy to another namespace. The agents would keep their permissions
// in the previous namespace, without the policy.
func (e *enroller) checkInstalledNamespace(ctx context.Context) error {
	for _, policy := range e.shared.policies {
		if policy.GetName() != leasePolicy {
			continue
		}
		existing, err := e.client.getObject(ctx, policy)
		if err != nil || existing == nil {
			return err
		}
		installed, _, _ := unstructured.NestedString(existing.Object, "spec", "matchConstraints", "namespaceSelector", "matchLabels", corev1.LabelMetadataName)
		if installed != "" && installed != e.client.Namespace {
			return newRefusal("the fleet of this cluster uses the namespace %[1]q instead of %[2]q; nothing was changed; "+
				"use --namespace %[1]s, and set kubernetes.namespace in the agent configuration accordingly", installed, e.client.Namespace)
		}
	}
	return nil
}

// createNamespace does not update an existing namespace, because the Pod Security label could block the Pods in it.
func (e *enroller) createNamespace(ctx context.Context) error {
	existing, err := e.client.getObject(ctx, e.shared.namespace)
	if err != nil {
		return err
	}
	if existing != nil {
		e.result.Objects = append(e.result.Objects, newObjectChange(e.shared.namespace, ObjectUnchanged))
		return nil
	}
	_, err = e.apply(ctx, e.shared.namespace)
	return err
}

func (e *enroller) applySharedObjects(ctx context.Context, objects []*unstructured.Unstructured) error {
	for _, object := range objects {
		action, err := e.apply(ctx, object)
		if err != nil {
			return err
		}
		if action == ObjectKept {
			e.addNote("%s differs from the version in this release, and another tool manages it. Update it there from `perch fleet enroll --export`.", describeObject(object))
		}
	}
	return nil
}

func (e *enroller) applyGrant(ctx context.Context, node string, objects []*unstructured.Unstructured) error {
	for _, object := range objects {
		action, err := e.apply(ctx, object)
		if err != nil {
			return err
		}
		if action == ObjectKept {
			return newRefusal("%s differs from the grant of node %s, and another tool manages it; it was not changed; delete it and retry", describeObject(object), node)
		}
	}
	return nil
}

func (e *enroller) apply(ctx context.Context, object *unstructured.Unstructured) (ObjectAction, error) {
	action, err := e.client.applyObject(ctx, object, e.options.DryRun)
	if apiclient.HasStatusCode(err, http.StatusNotFound) && slices.Contains(e.shared.policies, object) {
		return "", newRefusal("%w: the API server does not serve %s %s, which requires Kubernetes 1.30 or later; nothing was granted",
			ErrPolicyNotInForce, object.GetAPIVersion(), object.GetKind())
	}
	if err != nil {
		return "", fmt.Errorf("apply %s: %w", describeObject(object), err)
	}
	e.result.Objects = append(e.result.Objects, newObjectChange(object, action))
	return action, nil
}

// waitForPolicies returns nil once the admission policies are in force.
func (e *enroller) waitForPolicies(ctx context.Context) error {
	if e.result.HasChanges() {
		if e.options.DryRun {
			e.addNote("The admission policy was not tested because it is not installed in this form yet. Nothing is granted until it denies a dry run.")
			return nil
		}
		// The previous version of a policy could pass the test.
		if !wait.Sleep(ctx, policyPollInterval) {
			return context.Cause(ctx)
		}
	}
	deadline := time.Now().Add(cmp.Or(e.options.PolicyTimeout, DefaultPolicyTimeout))
	for {
		err := e.client.verifyPolicies(ctx, e.shared.policies)
		if !errors.Is(err, ErrPolicyNotInForce) {
			return err
		}
		if time.Now().After(deadline) {
			return newRefusal("%w; nothing was granted; check that no API server lists ValidatingAdmissionPolicy in --disable-admission-plugins, "+
				"and that the policies match `perch fleet enroll --export`", err)
		}
		if !wait.Sleep(ctx, policyPollInterval) {
			return context.Cause(ctx)
		}
	}
}

func (e *enroller) addNote(format string, args ...any) {
	e.result.Notes = append(e.result.Notes, fmt.Sprintf(format, args...))
}

// listNames returns the names of the objects in a collection that match a label selector.
func (c *apiClient) listNames(ctx context.Context, collection, selector string) ([]string, error) {
	var list metav1.PartialObjectMetadataList
	if err := c.Get(ctx, collection+"?"+url.Values{"labelSelector": {selector}}.Encode(), &list); err != nil {
		return nil, err
	}
	names := make([]string, len(list.Items))
	for i, item := range list.Items {
		names[i] = item.Name
	}
	return names, nil
}
