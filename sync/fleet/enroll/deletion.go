package enroll

import (
	"context"
	"net/http"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// DeleteNode deletes a Node and its grant, as far as they exist. The Node goes last, so that its absence shows that the job is done.
func DeleteNode(ctx context.Context, c apiclient.Access, name string) error {
	c.RequiresAdmin = true
	client, err := newAPIClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	paths := lists.Map(newGrant(name), objectPath)
	for _, path := range append(paths, apiclient.NodePath(name)) {
		if err := client.DoRequest(ctx, http.MethodDelete, path, nil, nil); err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
			return err
		}
	}
	return nil
}
