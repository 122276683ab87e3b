package enroll

import (
	"context"
	"net/http"
	"net/url"
	"reflect"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// ObjectAction is the effect of an enrollment on one object.
type ObjectAction string

// These are the possible effects on an object.
const (
	ObjectCreated   ObjectAction = "created"
	ObjectUpdated   ObjectAction = "updated"
	ObjectUnchanged ObjectAction = "unchanged"
	// ObjectKept means that the object differs, but was not updated because another tool manages the differing fields.
	ObjectKept    ObjectAction = "kept"
	ObjectDeleted ObjectAction = "deleted"
)

// ObjectChange records the effect of an enrollment on one object.
type ObjectChange struct {
	Kind      string       `json:"kind"`
	Namespace string       `json:"namespace,omitempty"`
	Name      string       `json:"name"`
	Action    ObjectAction `json:"action"`
}

func newObjectChange(object *unstructured.Unstructured, action ObjectAction) ObjectChange {
	return ObjectChange{Kind: object.GetKind(), Namespace: object.GetNamespace(), Name: object.GetName(), Action: action}
}

// String returns the kind and name of the object.
func (c ObjectChange) String() string {
	if c.Namespace == "" {
		return c.Kind + " " + c.Name
	}
	return c.Kind + " " + c.Namespace + "/" + c.Name
}

// apiClient reads and writes the objects of an enrollment.
type apiClient struct{ *apiclient.Client }

func newAPIClient(c apiclient.Access) (*apiClient, error) {
	client, err := apiclient.New(c, apiclient.DefaultTimeout)
	return &apiClient{client}, err
}

// collectionPath returns the path of the collection that contains an object.
func collectionPath(object *unstructured.Unstructured) string {
	path := "/apis/" + object.GetAPIVersion()
	if object.GroupVersionKind().Group == "" {
		path = "/api/" + object.GetAPIVersion()
	}
	if namespace := object.GetNamespace(); namespace != "" {
		path += "/namespaces/" + url.PathEscape(namespace)
	}
	// The guess is correct for all kinds in examples/cluster.
	resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
	return path + "/" + resource.Resource
}

func objectPath(object *unstructured.Unstructured) string {
	return collectionPath(object) + "/" + url.PathEscape(object.GetName())
}

// getObject returns the cluster's version of an object, or nil if it does not exist.
func (c *apiClient) getObject(ctx context.Context, object *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	existing := &unstructured.Unstructured{}
	err := c.Get(ctx, objectPath(object), existing)
	if apiclient.HasStatusCode(err, http.StatusNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return existing, nil
}

// applyObject creates or updates an object with server-side apply. It never overwrites fields that another tool manages.
func (c *apiClient) applyObject(ctx context.Context, object *unstructured.Unstructured, isDryRun bool) (ObjectAction, error) {
	existing, err := c.getObject(ctx, object)
	if err != nil {
		return "", err
	}
	apply := apiclient.Request{Method: http.MethodPatch, Path: objectPath(object), Body: object, IsDryRun: isDryRun,
		Header: http.Header{"Content-Type": {"application/apply-patch+yaml"}}}
	if existing == nil {
		if isDryRun {
			return ObjectCreated, nil // The API server would reject the object if its namespace does not exist yet.
		}
		return ObjectCreated, c.Do(ctx, apply, nil)
	}
	// The API server adds defaults, so only its own result can be compared with the existing object.
	preview := apply
	preview.Path += "?force=true"
	preview.IsDryRun = true
	desired := &unstructured.Unstructured{}
	err = c.Do(ctx, preview, desired)
	// The merged object is invalid if another tool has set a contradictory or immutable field.
	if apiclient.HasStatusCode(err, http.StatusUnprocessableEntity) {
		return ObjectKept, nil
	}
	if err != nil {
		return "", err
	}
	if reflect.DeepEqual(stripServerFields(existing), stripServerFields(desired)) {
		return ObjectUnchanged, nil
	}
	err = c.Do(ctx, apply, nil)
	if apiclient.HasStatusCode(err, http.StatusConflict) {
		return ObjectKept, nil
	}
	return ObjectUpdated, err
}

// stripServerFields removes the fields that the API server and controllers maintain, and returns the others.
func stripServerFields(object *unstructured.Unstructured) map[string]any {
	object.SetManagedFields(nil)
	object.SetResourceVersion("")
	object.SetGeneration(0)
	delete(object.Object, "status")
	return object.Object
}
