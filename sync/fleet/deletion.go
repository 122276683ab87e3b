package fleet

import (
	"context"
	"net/http"

	corev1 "k8s.io/api/core/v1"
)

// FindNode returns a Node, with or without an agent, or nil if there is none with that name.
func FindNode(ctx context.Context, c Config, name string) (*Member, error) {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return nil, err
	}
	defer client.close()
	var node corev1.Node
	switch err := client.get(ctx, nodePath(name), &node); {
	case hasStatusCode(err, http.StatusNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return new(parseMember(&node)), nil
	}
}

// DeleteNode deletes a Node and its grant, as far as they exist. The Node goes last, so that its absence shows that the job is done.
func DeleteNode(ctx context.Context, c Config, name string) error {
	c.requiresAdmin = true
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return err
	}
	defer client.close()
	var paths []string
	for _, object := range newGrant(name) {
		paths = append(paths, objectPath(object))
	}
	for _, path := range append(paths, nodePath(name)) {
		if err := client.doRequest(ctx, http.MethodDelete, path, nil, nil); err != nil && !hasStatusCode(err, http.StatusNotFound) {
			return err
		}
	}
	return nil
}
