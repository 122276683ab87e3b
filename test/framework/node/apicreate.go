package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// APICreate creates an object in the API server as a cluster administrator. The path is that of its collection.
func (n *Node) APICreate(ctx context.Context, path string, object any) error {
	return n.apiWrite(ctx, http.MethodPost, path, "application/json", object)
}

// Cordon keeps Pods off the node that are to be scheduled, as kubectl cordon does.
func (n *Node) Cordon(ctx context.Context) error {
	return n.apiWrite(ctx, http.MethodPatch, "/api/v1/nodes/"+n.Name, "application/merge-patch+json", map[string]any{"spec": map[string]any{"unschedulable": true}})
}

func (n *Node) apiWrite(ctx context.Context, method, path, kind string, object any) error {
	certificate, err := ClientCertificate(n.Kubeconfig)
	if err != nil {
		return err
	}
	body, err := json.Marshal(object)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, n.APIServerURL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", kind)
	response, err := n.oneShot(once, certificate).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated && response.StatusCode != http.StatusOK {
		said, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, said)
	}
	return nil
}
