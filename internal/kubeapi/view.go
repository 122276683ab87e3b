package kubeapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

// KubeletView identifies the objects that a kubelet gets from an API server.
type KubeletView struct {
	NodeUID string `json:"nodeUID"`
	// ServiceUID is the UID of the Service default/kubernetes, or empty. It tells a Node that an operator has deleted from
	// one that is in another cluster.
	ServiceUID string `json:"serviceUID,omitempty"`
}

// NodePath returns the path of a Node.
func NodePath(name string) string { return "/api/v1/nodes/" + url.PathEscape(name) }

// KubernetesServicePath is the path of the Service through which Pods reach the API servers. The Node authorizer lets every
// kubelet read it (plugin/pkg/auth/authorizer/rbac/bootstrappolicy, NodeRules).
const KubernetesServicePath = "/api/v1/namespaces/default/services/kubernetes"

// ReadKubeletView reads the view of a kubelet with that kubelet's client.
func (c Client) ReadKubeletView(ctx context.Context, node string) (KubeletView, error) {
	nodeUID, err := c.readUID(ctx, NodePath(node))
	if err != nil {
		return KubeletView{}, err
	}
	serviceUID, _ := c.readUID(ctx, KubernetesServicePath) // Without it, the Node alone decides.
	return KubeletView{NodeUID: nodeUID, ServiceUID: serviceUID}, nil
}

// CheckKubeletView returns an error if a kubelet is denied, distrusts the server, or finds another cluster than before. It
// returns nil if the server gives no definite answer.
func (c Client) CheckKubeletView(ctx context.Context, node string, before KubeletView) error {
	nodeUID, err := c.readUID(ctx, NodePath(node))
	if nodeUID == before.NodeUID || (err != nil && StatusCode(err) != http.StatusNotFound) {
		return toLockoutError(err)
	}
	if before.ServiceUID != "" {
		serviceUID, err := c.readUID(ctx, KubernetesServicePath)
		if serviceUID == before.ServiceUID || (err != nil && StatusCode(err) != http.StatusNotFound) {
			return nil
		}
	}
	return errors.New("the API server serves another cluster than before the change: it does not have the Node that the kubelet had")
}

// CheckKubeletAccess returns an error if a kubelet is denied or distrusts the server. It returns nil if the server gives no
// definite answer.
func (c Client) CheckKubeletAccess(ctx context.Context, node string) error {
	_, err := c.readUID(ctx, NodePath(node))
	return toLockoutError(err)
}

func toLockoutError(err error) error {
	if IsDenied(err) || IsUntrusted(err) {
		return fmt.Errorf("the kubelet is locked out of the API server: %w", err)
	}
	return nil
}

func (c Client) readUID(ctx context.Context, path string) (string, error) {
	var object struct {
		Metadata struct {
			UID string `json:"uid"`
		} `json:"metadata"`
	}
	c.Accept = MetadataOnly
	err := c.Get(ctx, path, &object)
	return object.Metadata.UID, err
}

// MetadataOnly is the media type with which an API server omits everything but the metadata of an object.
const MetadataOnly = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
