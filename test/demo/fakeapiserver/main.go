// Fakeapiserver simulates the API server for test/demo.sh. It stores the Nodes and the Leases with which agents take
// rollout slots, and treats every node as enrolled.
//
// Usage:
//
//	fakeapiserver DIR NODE...
//
// It listens on a free loopback port, and writes DIR/kubeconfig once it is ready. It serves DIR/NODE/log as a kubelet
// serves /var/log.
package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
)

const kubeconfigFormat = `apiVersion: v1
kind: Config
current-context: demo
contexts: [{name: demo, context: {cluster: demo, user: demo}}]
clusters: [{name: demo, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: demo, user: {token: %q}}]
`

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: fakeapiserver DIR NODE...")
	}
	cluster := http.NewServeMux()
	cluster.Handle("/", fakes.NewCluster(os.Args[2:]...))
	for _, node := range os.Args[2:] {
		prefix := fakes.NodesPath + "/" + node + "/proxy/logs/"
		logs := http.FileServer(http.Dir(filepath.Join(os.Args[1], node, "log")))
		cluster.Handle(prefix, http.StripPrefix(prefix, logs))
	}
	handler := &apiServer{cluster: cluster, token: rand.Text()}
	server := httptest.NewTLSServer(handler)
	if err := writeKubeconfig(os.Args[1], server, handler.token); err != nil {
		log.Fatal(err)
	}
	select {}
}

func writeKubeconfig(dir string, server *httptest.Server, token string) error {
	caFile := filepath.Join(dir, "ca.crt")
	if err := os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "kubeconfig"), fmt.Appendf(nil, kubeconfigFormat, server.URL, caFile, token), 0o600)
}

// apiServer adds readiness, authentication and the admission of dry runs to a cluster.
type apiServer struct {
	cluster http.Handler
	token   string
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/readyz":
		w.WriteHeader(http.StatusOK)
	case r.Header.Get("Authorization") != "Bearer "+s.token:
		writeStatus(w, http.StatusUnauthorized, "Unauthorized")
	case r.URL.Path == "/api/v1/namespaces/perch-system": // The enrollment would have created it.
		writeStatus(w, http.StatusOK, "")
	case r.URL.Query().Has("dryRun"):
		s.serveDryRun(w, r)
	default:
		s.cluster.ServeHTTP(w, r)
	}
}

// serveDryRun denies an agent's writes on behalf of another node, as the policies in examples/cluster do.
func (s *apiServer) serveDryRun(w http.ResponseWriter, r *http.Request) {
	var object struct {
		Metadata  struct{ Name string }
		Spec      struct{ HolderIdentity string }
		Regarding struct{ Name string }
	}
	body, err := io.ReadAll(r.Body)
	if err := errors.Join(err, json.Unmarshal(body, &object)); err != nil {
		writeStatus(w, http.StatusBadRequest, err.Error())
		return
	}
	if r.Method == http.MethodPut && object.Metadata.Name == "" {
		writeStatus(w, http.StatusBadRequest, "the name of the object does not match the name on the URL")
		return
	}
	var kind, node string
	switch name := path.Base(r.URL.Path); {
	case strings.HasPrefix(r.URL.Path, fakes.LeasesPath):
		kind, node = "lease", object.Spec.HolderIdentity
	case name == "events":
		kind, node = "event", object.Regarding.Name
	default:
		kind, node = "node", name
	}
	if node != strings.TrimPrefix(r.Header.Get(authenticationv1.ImpersonateUserHeader), "perch:node:") {
		writeStatus(w, http.StatusForbidden, "ValidatingAdmissionPolicy 'perch-nodes-"+kind+"' denied request")
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	s.cluster.ServeHTTP(w, r)
}

func writeStatus(w http.ResponseWriter, code int, message string) {
	w.WriteHeader(code)
	status := metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Message: message}
	if err := json.NewEncoder(w).Encode(status); err != nil {
		log.Print(err)
	}
}
