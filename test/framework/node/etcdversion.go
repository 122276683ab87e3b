package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
)

// EtcdClusterVersion returns the cluster version that the node's etcd member reports, such as 3.6.0.
func (n *Node) EtcdClusterVersion(ctx context.Context) (string, error) {
	pair := filepath.Join(n.PKI, "etcd", "healthcheck-client")
	certificate, err := tls.LoadX509KeyPair(pair+".crt", pair+".key")
	if err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.EtcdURL+"/version", nil)
	if err != nil {
		return "", err
	}
	response, err := n.oneShot(look, certificate).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var versions struct {
		Cluster string `json:"etcdcluster"`
	}
	if err := json.NewDecoder(response.Body).Decode(&versions); err != nil {
		return "", fmt.Errorf("decode the etcd version: %w", err)
	}
	return versions.Cluster, nil
}
