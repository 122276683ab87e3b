package enroll

import (
	"context"
	"net/http"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// prune deletes the grants of deleted Nodes. Each kind of object is listed before the Nodes, so that the grant of a Node
// that is created in between is kept.
func (e *enroller) prune(ctx context.Context) error {
	var objects []*unstructured.Unstructured
	for _, kind := range []string{"ClusterRoleBinding", "ClusterRole"} {
		names, err := e.client.listNames(ctx, collectionPath(newGrantObject(kind, "")), LabelGrant)
		if err != nil {
			return err
		}
		for _, name := range names {
			objects = append(objects, newGrantObject(kind, name))
		}
	}
	return e.pruneObjects(ctx, objects)
}

// pruneObjects deletes, in order, those objects of grants whose Nodes do not exist.
func (e *enroller) pruneObjects(ctx context.Context, objects []*unstructured.Unstructured) error {
	nodes, err := e.client.listNames(ctx, "/api/v1/nodes", "")
	if err != nil {
		return err
	}
	keep := sets.New(nodes...).Insert(e.options.Nodes...)
	for _, object := range objects {
		node, isGrant := strings.CutPrefix(object.GetName(), grantPrefix)
		if !isGrant || keep.Has(node) {
			continue
		}
		if !e.options.DryRun {
			err := e.client.DoRequest(ctx, http.MethodDelete, objectPath(object), nil, nil)
			if err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
				return err
			}
		}
		e.result.Objects = append(e.result.Objects, newObjectChange(object, ObjectDeleted))
	}
	return nil
}
