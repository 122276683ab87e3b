package clients

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
)

var configMaps = schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}

// informerLabel marks the objects that the informer watches.
const informerLabel = "watched"

func noProxy(*http.Request) (*url.URL, error) { return nil, nil }

// newStrictSender returns a client that creates an object on a new connection, and never retries.
func newStrictSender(config *rest.Config, pickServer func() (string, error)) (sender, error) {
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: tlsConfig}}
	return func(ctx context.Context, _ int) error {
		server, err := pickServer()
		if err != nil {
			return err
		}
		body := strings.NewReader(`{"metadata": {"generateName": "strict-"}}`)
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, server+"/api/v1/namespaces/default/configmaps", body)
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close() //nolint:errcheck // The body is only read.
		text, err := io.ReadAll(response.Body)
		if err == nil && response.StatusCode != http.StatusCreated {
			return fmt.Errorf("%s: %s: %.200s", server, response.Status, text)
		}
		return err
	}, nil
}

func newClientGoSender(config *rest.Config) (sender, error) {
	client, err := newDynamicClient(config)
	if err != nil {
		return nil, err
	}
	namespaces := client.Resource(schema.GroupVersionResource{Version: "v1", Resource: "namespaces"})
	return func(ctx context.Context, sequence int) error {
		if sequence%2 == 0 {
			_, err := namespaces.Get(ctx, metav1.NamespaceDefault, metav1.GetOptions{})
			return err
		}
		object := newConfigMap()
		object.SetGenerateName("client-go-")
		_, err := client.Resource(configMaps).Namespace(metav1.NamespaceDefault).Create(ctx, object, metav1.CreateOptions{})
		return err
	}, nil
}

// newInformerSender returns a client that creates an object and waits until an informer has delivered it.
func (r *Recorder) newInformerSender(ctx context.Context, config *rest.Config) (sender, error) {
	client, err := newDynamicClient(config)
	if err != nil {
		return nil, err
	}
	resource := client.Resource(configMaps).Namespace(metav1.NamespaceDefault)
	run := fmt.Sprint(time.Now().UnixNano())
	var pending sync.Map // The keys are names, and the values are channels that are closed on delivery.
	err = r.startInformer(ctx, resource, informerLabel+"="+run, func(object *unstructured.Unstructured) {
		if delivered, isPending := pending.LoadAndDelete(object.GetName()); isPending {
			close(delivered.(chan struct{}))
		}
	})
	return func(ctx context.Context, sequence int) error {
		object := newConfigMap()
		object.SetName(fmt.Sprintf("informer-%s-%d", run, sequence))
		object.SetLabels(map[string]string{informerLabel: run})
		delivered := make(chan struct{})
		pending.Store(object.GetName(), delivered)
		if _, err := resource.Create(ctx, object, metav1.CreateOptions{}); err != nil {
			return err
		}
		select {
		case <-delivered:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("wait for the informer to deliver %s: %w", object.GetName(), ctx.Err())
		}
	}, err
}

func newConfigMap() *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "ConfigMap"}}
}
