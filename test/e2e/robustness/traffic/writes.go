package traffic

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

const (
	writeInterval = 500 * time.Millisecond
	writeTimeout  = 4 * time.Second
	listTimeout   = 30 * time.Second
	// writesPerSecret keeps the Secrets few, because a key rotation rewrites each.
	writesPerSecret = 10

	namespacePath = "/api/v1/namespaces/kube-public/"
)

// Write is an object with a value that differs from all others.
type Write struct{ Resource, Name, Value string }

// write creates objects through the endpoint, each on a new connection and without a retry.
func (r *Recorder) write(ctx context.Context) {
	client := newClient(r.admin, nil, writeTimeout)
	client.Transport.(*http.Transport).DisableKeepAlives = true
	var requests sync.WaitGroup
	defer requests.Wait()
	for i := 0; wait.Sleep(ctx, writeInterval); i++ {
		w := Write{Resource: "configmaps", Name: fmt.Sprintf("write-%d", i), Value: base64.StdEncoding.EncodeToString(fmt.Append(nil, i))}
		if i%writesPerSecret == 0 {
			w.Resource = "secrets"
		}
		requests.Go(func() {
			body := fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"value": %q}}`, w.Name, w.Value)
			err := send(ctx, client, http.MethodPost, r.bed.Cluster.URL+namespacePath+w.Resource, body, nil)
			r.recordResponse(ctx, Service{Kind: Endpoint}, err)
			if err == nil {
				r.mutex.Lock()
				defer r.mutex.Unlock()
				r.history.Writes = append(r.history.Writes, w)
			}
		})
	}
}

// ReadBack returns the objects that the API server of a machine serves. A list fails if one of its Secrets cannot be decrypted.
func (r *Recorder) ReadBack(ctx context.Context, m *testbed.Machine) (found []Write, err error) {
	client := newClient(r.admin, nil, listTimeout)
	defer client.CloseIdleConnections()
	for _, resource := range []string{"configmaps", "secrets"} {
		var list struct {
			Items []struct {
				Metadata struct{ Name string }
				Data     struct{ Value string }
			}
		}
		if err := send(ctx, client, http.MethodGet, "https://"+m.IP+":6443"+namespacePath+resource, "", &list); err != nil {
			return nil, fmt.Errorf("list the %s on %s: %w", resource, m.Name, err)
		}
		for _, item := range list.Items {
			found = append(found, Write{Resource: resource, Name: item.Metadata.Name, Value: item.Data.Value})
		}
	}
	return found, nil
}
