package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
)

// EtcdGet reads a value as etcd stores it; nil if there is none.
func (n *Node) EtcdGet(ctx context.Context, key string) ([]byte, error) {
	pair := filepath.Join(n.PKI, "etcd", "healthcheck-client")
	certificate, err := tls.LoadX509KeyPair(pair+".crt", pair+".key")
	if err != nil {
		return nil, err
	}
	question, err := json.Marshal(map[string][]byte{"key": []byte(key)})
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, n.EtcdURL+"/v3/kv/range", bytes.NewReader(question))
	if err != nil {
		return nil, err
	}
	response, err := n.oneShot(once, certificate).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read %s from etcd: %s", key, response.Status)
	}
	var answer struct {
		Kvs []struct{ Value []byte }
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || len(answer.Kvs) == 0 {
		return nil, err
	}
	return answer.Kvs[0].Value, nil
}
