package apiclient

import (
	"context"
	"net/http"
	"net/url"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DefaultNamespace is the namespace that the files in examples/cluster use.
const DefaultNamespace = "perch-system"

// NodePath returns the path of a Node.
func NodePath(name string) string { return "/api/v1/nodes/" + url.PathEscape(name) }

// LeasesPath returns the path of the fleet's Leases.
func (c *Client) LeasesPath() string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + url.PathEscape(c.Namespace) + "/leases"
}

// GetNodeMetadata returns a Node's metadata. The name is empty if the Node does not exist.
func (c *Client) GetNodeMetadata(ctx context.Context, name string) (metav1.ObjectMeta, error) {
	var node metav1.PartialObjectMetadata
	err := c.Get(ctx, NodePath(name), &node)
	if HasStatusCode(err, http.StatusNotFound) {
		return metav1.ObjectMeta{}, nil
	}
	return node.ObjectMeta, err
}

// GetUser returns the client's user as the API server sees it.
func (c *Client) GetUser(ctx context.Context) (authenticationv1.UserInfo, error) {
	var review authenticationv1.SelfSubjectReview
	review.TypeMeta = metav1.TypeMeta{APIVersion: "authentication.k8s.io/v1", Kind: "SelfSubjectReview"}
	err := c.DoRequest(ctx, http.MethodPost, "/apis/authentication.k8s.io/v1/selfsubjectreviews", review, &review)
	return review.Status.UserInfo, err
}
