package node

import (
	"context"
	"fmt"
	"net/http"
)

// APIDelete deletes an object in the API server as a cluster administrator. A Pod gets its grace period.
func (n *Node) APIDelete(ctx context.Context, path string) error {
	certificate, err := ClientCertificate(n.Kubeconfig)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodDelete, n.APIServerURL+path, nil)
	if err != nil {
		return err
	}
	response, err := n.oneShot(once, certificate).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusAccepted {
		return fmt.Errorf("delete %s: %s", path, response.Status)
	}
	return nil
}
