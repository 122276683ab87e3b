package enroll

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// unattendedGrant is the value of LabelGrant on the objects of an unattended enrollment. Any other enrollment takes them over.
const unattendedGrant = "unattended"

// enrollUnattended grants the selected Nodes that have never had a grant. It may run on several machines at once, and with
// different releases, so it writes no shared object.
//
// A role without its binding is the record of a revocation, and is never touched. So that an interrupted run leaves no such record,
// the role is created last and deleted first.
func (e *enroller) enrollUnattended(ctx context.Context) error {
	roles, err := e.listGrants(ctx, "ClusterRole")
	if err != nil {
		return err
	}
	bindings, err := e.listGrants(ctx, "ClusterRoleBinding")
	if err != nil {
		return err
	}
	nodes, err := e.client.listNames(ctx, "/api/v1/nodes", e.options.Selector)
	if err != nil {
		return err
	}
	slices.SortFunc(nodes, rule.CompareNames)
	var missing []string
	for _, node := range nodes {
		switch {
		case roles[node] != "" && bindings[node] != "":
			e.result.Nodes = append(e.result.Nodes, node)
		case roles[node] == "" && (bindings[node] == "" || bindings[node] == unattendedGrant):
			missing = append(missing, node)
		default:
			e.addNote("The grant of node %s was revoked. To restore it, run `%s`.", node, apiclient.EnrollCommand(node, e.client.Namespace))
		}
	}
	// A policy that is not in force is all the more reason to prune.
	return errors.Join(e.grantNewNodes(ctx, missing), e.pruneOwnGrants(ctx, bindings))
}

// listGrants returns the value of LabelGrant by node name, for the objects of one kind.
func (e *enroller) listGrants(ctx context.Context, kind string) (map[string]string, error) {
	var list metav1.PartialObjectMetadataList
	err := e.client.Get(ctx, collectionPath(newGrantObject(kind, ""))+"?"+url.Values{"labelSelector": {LabelGrant}}.Encode(), &list)
	grants := map[string]string{}
	for _, item := range list.Items {
		if node, isGrant := strings.CutPrefix(item.Name, grantPrefix); isGrant {
			grants[node] = item.Labels[LabelGrant]
		}
	}
	return grants, err
}

func (e *enroller) grantNewNodes(ctx context.Context, nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	if err := e.checkInstalledNamespace(ctx); err != nil {
		return err
	}
	if err := e.client.verifyPolicies(ctx, e.shared.policies); errors.Is(err, ErrPolicyNotInForce) {
		return newRefusal("%w; nothing was granted; to install the policy, run `%s`", err, apiclient.EnrollCommand(nodes[0], e.client.Namespace))
	} else if err != nil {
		return err
	}
	for _, node := range nodes {
		grant := newGrant(node)
		// Since the lists were read, another run may have granted the node, and an administrator may have revoked that.
		if role, err := e.client.getObject(ctx, grant[0]); err != nil {
			return err
		} else if role != nil {
			continue
		}
		slices.Reverse(grant)
		for _, object := range grant {
			object.SetLabels(map[string]string{LabelGrant: unattendedGrant})
		}
		if err := e.applyGrant(ctx, node, grant); err != nil {
			return err
		}
		e.result.Nodes = append(e.result.Nodes, node)
	}
	return nil
}

func (e *enroller) pruneOwnGrants(ctx context.Context, bindings map[string]string) error {
	if !e.options.Prune {
		return nil
	}
	var objects []*unstructured.Unstructured
	for _, node := range slices.Sorted(maps.Keys(bindings)) {
		if bindings[node] == unattendedGrant {
			objects = append(objects, newGrant(node)...)
		}
	}
	return e.pruneObjects(ctx, objects)
}
