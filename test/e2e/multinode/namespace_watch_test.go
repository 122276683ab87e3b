//go:build e2efleet

package multinode

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// namespaceWatch keeps a set of namespaces as an informer does: it resumes its watch, and lists only if it has to.
type namespaceWatch struct {
	mutex sync.Mutex
	names map[string]bool
}

func (w *namespaceWatch) has(name string) bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.names[name]
}

func (r *recovery) watchNamespaces(ctx context.Context) *namespaceWatch {
	r.t.Helper()
	certificate, err := node.ClientCertificate(r.Kubeconfig)
	if err != nil {
		r.t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}}} //nolint:gosec // These are the test's own servers.
	w := &namespaceWatch{}
	list := func() (version string) {
		var namespaces metav1.PartialObjectMetadataList
		if r.Do(ctx, http.MethodGet, "/api/v1/namespaces", nil, &namespaces) != nil {
			return ""
		}
		w.mutex.Lock()
		defer w.mutex.Unlock()
		w.names = map[string]bool{}
		for _, namespace := range namespaces.Items {
			w.names[namespace.Name] = true
		}
		return namespaces.ResourceVersion
	}
	version := list()
	if version == "" {
		r.t.Fatal("the first list of namespaces has failed")
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			if version == "" {
				version = list()
			} else {
				version = w.follow(ctx, client, r.URL, version)
			}
		}
	})
	r.t.Cleanup(func() {
		cancel()
		watcher.Wait()
	})
	return w
}

// follow applies events until the connection ends. It returns the version to resume from, which is empty if that has expired.
func (w *namespaceWatch) follow(ctx context.Context, client *http.Client, server, version string) string {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, server+"/api/v1/namespaces?watch=1&resourceVersion="+version, nil) // The URL is valid.
	response, err := client.Do(request)
	if err != nil {
		return version
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	for events := json.NewDecoder(response.Body); ; {
		var event struct {
			Type   string
			Object struct {
				Metadata metav1.ObjectMeta
				Code     int
			}
		}
		switch {
		case events.Decode(&event) != nil:
			return version
		case event.Object.Code == http.StatusGone:
			return ""
		case event.Object.Metadata.Name != "":
			version = event.Object.Metadata.ResourceVersion
			w.mutex.Lock()
			w.names[event.Object.Metadata.Name] = event.Type != "DELETED"
			w.mutex.Unlock()
		}
	}
}
