package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// admin speaks to the API as a cluster administrator.
type admin struct {
	url    string
	client *http.Client
}

// newAdmin makes one whose client keeps its connections, and notices within seconds when one has gone silent, as client-go's does
// within a minute.
func newAdmin(url, kubeconfig string) (*admin, error) {
	certificate, err := node.ClientCertificate(kubeconfig)
	if err != nil {
		return nil, err
	}
	return &admin{url, patientClient(certificate)}, nil
}

func patientClient(certificate tls.Certificate) *http.Client {
	return &http.Client{
		Timeout: 10 * time.Second,
		Transport: &http.Transport{
			ForceAttemptHTTP2: true,
			TLSClientConfig:   &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}, // servers of this test
			HTTP2:             &http.HTTP2Config{SendPingTimeout: 2 * time.Second, PingTimeout: 2 * time.Second},
		},
	}
}

// statusError is an answer other than 2xx.
type statusError struct {
	code int
	said string
}

func (e *statusError) Error() string { return fmt.Sprintf("%d: %s", e.code, e.said) }

// IsNotFound reports whether an error of Do is the response 404.
func IsNotFound(err error) bool {
	status, isStatus := errors.AsType[*statusError](err)
	return isStatus && status.code == http.StatusNotFound
}

func (a *admin) do(ctx context.Context, method, path string, body, to any) error {
	var content io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return err
		}
		content = bytes.NewReader(data)
	}
	request, err := http.NewRequestWithContext(ctx, method, a.url+path, content)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	if err := a.send(request, to); err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

func (a *admin) send(request *http.Request, to any) error {
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode/100 != 2 {
		return &statusError{response.StatusCode, string(said[:min(len(said), 300)])}
	}
	if to == nil {
		return nil
	}
	return json.Unmarshal(said, to)
}

// Do sends a request through the balancer as a cluster administrator, and decodes the answer into the value to points at. A PATCH is a merge
// patch. An answer other than 2xx is an error.
func (c *Cluster) Do(ctx context.Context, method, path string, body, to any) error {
	return c.admin.do(ctx, method, path, body, to)
}

// NodeReady reports whether the API has the node as ready.
func (c *Cluster) NodeReady(ctx context.Context, name string) (bool, error) {
	var n corev1.Node
	if err := c.Do(ctx, http.MethodGet, "/api/v1/nodes/"+name, nil, &n); err != nil {
		return false, err
	}
	for _, condition := range n.Status.Conditions {
		if condition.Type == corev1.NodeReady {
			return condition.Status == corev1.ConditionTrue, nil
		}
	}
	return false, nil
}
